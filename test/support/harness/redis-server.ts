/** A real `redis-server` on loopback, and generated keys to import from it. */
import { spawn, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { Redis } from "ioredis";
import type { Stored } from "./imported-values.ts";
import { freePorts } from "./ports.ts";

export const HAS_REDIS = spawnSync("redis-server", ["--version"]).status === 0;
export const REDIS_PASSWORD = "password of the source";
/** Stops the server when stdin closes, even if this process is killed. */
const SUPERVISOR = 'exec 3<&0; (read -r _ <&3; kill $$) >&- 2>&- & exec redis-server "$@"';

export interface RedisServer {
  readonly port: number;
  readonly url: string;
  readonly client: Redis;
  stop(): Promise<void>;
}

export async function startRedis(
  directory: string,
  flags: readonly string[] = [],
  samePort?: number,
): Promise<RedisServer> {
  const port = samePort ?? ((await freePorts(1))[0] as number);
  const child = spawn("sh", [
    ...["-c", SUPERVISOR, "sh", "--bind", "127.0.0.1", "--port", String(port)],
    ...["--dir", directory, "--save", "", "--requirepass", REDIS_PASSWORD, ...flags],
  ]);
  const closed = once(child, "close");
  await new Promise<void>((resolve, reject) => {
    let log = "";
    for (const output of [child.stdout, child.stderr]) {
      output.on("data", (chunk) => {
        log += chunk;
        if (log.includes("Ready to accept")) resolve();
      });
    }
    child.on("close", () => reject(new Error(`redis-server ended:\n${log}`)));
  });
  const client = new Redis({
    host: "127.0.0.1",
    port,
    password: REDIS_PASSWORD,
    lazyConnect: true,
  });
  const stop = async (): Promise<void> => {
    client.disconnect();
    child.stdin.end();
    await closed;
  };
  return { port, url: `redis://127.0.0.1:${port}`, client, stop };
}

/** Sets keys with 0 to 511 pseudorandom bytes, every other one with a TTL. Returns what an import must store. */
export async function fillRedis(
  { client }: RedisServer,
  count: number,
): Promise<Map<string, Stored>> {
  const expected = new Map<string, Stored>();
  const tomorrowMs = Date.now() + 86_400_000;
  while (expected.size < count) {
    const pipeline = client.pipeline();
    for (let at = expected.size; at < count && pipeline.length < 1000; at++) {
      const key = `é/${at}: \r\n`;
      const value = createHash("shake128", { outputLength: 512 })
        .update(key)
        .digest()
        .subarray(0, at % 512);
      // Spread over decades, because the rounding of fractional seconds depends on their magnitude.
      const expiresMs = at % 2 === 0 ? null : tomorrowMs + (at % 2000) * 1_000_000_007;
      pipeline.call("SET", key, value, ...(expiresMs === null ? [] : ["PXAT", expiresMs]));
      expected.set(key, { value, ...(expiresMs === null ? {} : { expiresMs }) });
    }
    await pipeline.exec();
  }
  return expected;
}
