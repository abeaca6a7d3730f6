import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { connectRedis } from "../../../../runtimes/cli/redis-connection.ts";
import { VALUE_BYTES_MAX } from "../../../../src/core/base/limits.ts";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { writeEndlessly } from "../../../support/endless-bytes.ts";
import { freePorts } from "../../../support/harness/ports.ts";
import {
  fillRedis,
  HAS_REDIS,
  REDIS_PASSWORD,
  type RedisServer,
  startRedis,
} from "../../../support/harness/redis-server.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";
import { type TemporaryDirectory, temporaryDirectory } from "../../../support/sqlite-drivers.ts";
import { startWorkersKv } from "../../../support/workers-kv-server.ts";

describe.skipIf(!HAS_REDIS)("an import from Redis", () => {
  let platform: FakePlatform;
  let world: HttpWorld;
  let directory: TemporaryDirectory;
  let redis: RedisServer;
  /** Each runs once, before a page other than the first is requested. */
  const betweenPages: (() => Promise<unknown>)[] = [];

  beforeEach(async () => {
    directory = temporaryDirectory();
    [redis, world] = await Promise.all([startRedis(directory.path), createHttpWorld()]);
    platform = createFakePlatform();
    platform.servers.set(ORIGIN, serverOf(world));
    platform.environment["GYRE_SOURCE_SECRET"] = REDIS_PASSWORD;
    platform.sources.connectRedis = async (server) => {
      const connection = await connectRedis(server);
      return {
        ...connection,
        send: async (commands) => {
          if (commands[0]?.[0] === "SCAN" && commands[0][1] !== "0") await betweenPages.pop()?.();
          return await connection.send(commands);
        },
      };
    };
  });
  afterEach(async () => {
    await redis.stop();
    directory.remove();
  });

  async function restart(...flags: string[]): Promise<void> {
    await redis.client.save();
    await redis.stop();
    redis = await startRedis(directory.path, flags, redis.port);
  }

  test("continues after a lost connection", async () => {
    await fillRedis(redis, 600);
    betweenPages.push(() => redis.client.call("CLIENT", "KILL", "TYPE", "normal"));
    expect(await platform.run("import", redis.url)).toBe(0);
    expect([betweenPages.length, world.store.puts.length]).toEqual([0, 600]);
  });

  test("stops when the server restarts, and resumes in its new order of keys", async () => {
    await fillRedis(redis, 600);
    betweenPages.push(restart);
    expect(await platform.run("import", redis.url, "--resume", "journal")).toBe(1);
    expect(platform.errText()).toContain("restarted");
    expect(await platform.files.readText("journal")).not.toContain(REDIS_PASSWORD);
    const resumed = world.store.puts.length;
    expect(await platform.run("import", redis.url, "--resume", "journal", "--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toMatchObject({ resumed, imported: 600 - resumed });
  });

  test("logs in as a user, selects the database, and keeps a TTL without PEXPIRETIME", async () => {
    await redis.client.acl(
      "SETUSER",
      "me@x",
      "on",
      ">own",
      "~*",
      "+@read",
      "+select",
      "+info",
      "-pexpiretime",
    );
    await redis.client.pipeline().select(2).set("a", "1", "EX", 1e9).exec();
    platform.environment["GYRE_SOURCE_SECRET"] = "own";
    expect(await platform.run("import", `valkey://me%40x@127.0.0.1:${redis.port}/2`)).toBe(0);
    await platform.run("export", "-");
    expect(JSON.parse(platform.outText()).expiration).toBeCloseTo(
      platform.clock.wallMs() / 1000 + 1e9,
      -4,
    );
  });

  test("fails for a binary key and an oversized value, and stores the rest", async () => {
    await redis.client
      .pipeline()
      .set(Buffer.from([0xff]), 1)
      .setrange("big", VALUE_BYTES_MAX, "x")
      .set("a", 1)
      .exec();
    expect(await platform.run("import", redis.url, "--json")).toBe(1);
    expect(JSON.parse(platform.outText())).toMatchObject({ imported: 1, failed: 2, bytes: 1 });
    expect(platform.errText()).toContain('key "0xff"');
  });

  test("fails because a node of a cluster has only some keys", async () => {
    await restart("--cluster-enabled", "yes", "--cluster-port", String(await freePorts(1)));
    expect(await platform.run("import", redis.url)).toBe(1);
    expect(platform.errText()).toContain("every primary");
  });

  test("refuses a replica that has no link to its primary", async () => {
    await redis.client.set("a", 1);
    await redis.client.replicaof("127.0.0.1", redis.port);
    expect(await platform.run("import", redis.url)).toBe(1);
    expect([platform.errText().includes("replica"), world.store.puts.length]).toEqual([true, 0]);
    expect(await platform.run("import", redis.url, "--allow-stale")).toBe(0);
    expect(world.store.puts.length).toBe(1);
  });

  test("says so if the port is that of an HTTP server", async () => {
    const server = await startWorkersKv([]);
    const address = `redis://${new URL(server.url).host}`;
    expect(await platform.run("import", address).finally(server.close)).toBe(3);
    expect(platform.errText()).toContain("protocol of Redis");
  });

  test.each([
    ["NOAUTH", undefined, ""],
    ["WRONGPASS", "wrong", ""],
    ["out of range", REDIS_PASSWORD, "/99"],
  ])("reports the refusal %s", async (reason, secret, path) => {
    platform.environment["GYRE_SOURCE_SECRET"] = secret;
    expect(await platform.run("import", redis.url + path)).toBe(1);
    expect(platform.errText()).toContain(reason);
  });
});

test("an endless reply stops the import", async () => {
  const server = createServer((socket) =>
    socket.once("data", () => {
      socket.write("$2000000000\r\n");
      writeEndlessly(socket);
    }),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  const platform = createFakePlatform();
  platform.sources.connectRedis = connectRedis;
  const address = `redis://127.0.0.1:${(server.address() as AddressInfo).port}`;
  expect(await platform.run("import", address, "--dry-run").finally(() => server.close())).toBe(1);
  expect(platform.errText()).toContain("its reply has more than");
});
