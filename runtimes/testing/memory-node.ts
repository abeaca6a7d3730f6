/** The node of a test store: a cluster of one, without files, sockets or threads. */
import type { MachineClock } from "../../src/env/clock.ts";
import type { Env } from "../../src/env/env.ts";
import type { Logger } from "../../src/env/logger.ts";
import type { SqliteDriver } from "../../src/env/sqlite.ts";
import { type Transport, TransportError } from "../../src/env/transport.ts";
import { nextTurn } from "../../src/env/worker.ts";
import { createNode } from "../../src/node.ts";
import { openScratchData } from "../../src/offline/open-data.ts";
import { Life } from "../embedded/life.ts";
import { RequestHandler } from "../embedded/request-handler.ts";
import type { ClientFetch } from "../http-server/listener.ts";
import { partsOfRuntime } from "../startup/parts-of-runtime.ts";
import { systemCrypto } from "../system/system-crypto.ts";
import { createSystemHasher } from "../system/system-hasher.ts";
import { createSystemRandom } from "../system/system-random.ts";
import { Placements, REGION } from "./placements.ts";
import type { TestLog } from "./types.ts";

/** No resolver knows a name under `invalid` (RFC 6761), so a request with the wrong fetch reaches no server. */
export const STORE_URL = "http://gyre.invalid";

const CONFIG = {
  region: REGION,
  zone: "a",
  weight: 1,
  role: "storage",
  url: STORE_URL,
  peerUrl: `${STORE_URL}:7071`,
  join: [],
  bootstrapExpect: 1,
  // Few, because each adds to the time of a start. More than one, so that transactions and lists span partitions.
  partitions: 16,
  cacheBytes: 16 * 1024 * 1024,
  durability: "power",
  corsOrigins: [],
  requestTimeoutMs: 5_000,
  gossipIntervalMs: 500,
  // A watch starts over, without expiry events, after a third of this. No advance is that long.
  graceMs: 4_000 * 365 * 86_400_000,
  // The store passes a request that needs no token as the host's. All others must have one.
  open: false,
  loopbackOnly: false,
  checksHost: true,
} as const;

const NO_NETWORK: Transport = {
  call: () => Promise.reject(new TransportError("a test store has no peers", { sent: false })),
};
const READY_TIMEOUT_MS = 30_000;

export interface MemoryNode {
  readonly fetch: ClientFetch;
  stop(): Promise<void>;
}

export interface MemoryNodeOptions {
  readonly clock: MachineClock;
  readonly log: TestLog | undefined;
  /** Of the namespace `default`, as the test has given it. */
  readonly defaultPolicy: unknown;
  readonly rateLimitedSeconds: () => number | null;
}

interface Libraries {
  readonly runtime: string;
  readonly sqlite: SqliteDriver;
  readonly hasher: Env["hasher"];
}

/** Loaded once. They keep no state between calls, so stores that share them stay independent. */
let libraries: Promise<Libraries> | undefined;

async function loadLibraries(): Promise<Libraries> {
  const parts = await partsOfRuntime();
  const sqlite = await parts.loadSqlite();
  return { runtime: `${parts.name}, ${sqlite.name}`, sqlite, hasher: await createSystemHasher() };
}

/** Resolves when the node accepts requests. */
export async function startMemoryNode(options: MemoryNodeOptions): Promise<MemoryNode> {
  libraries ??= loadLibraries();
  const { runtime, sqlite, hasher } = await libraries;
  const logger = loggerOf(options.log);
  const handler = new RequestHandler();
  const failed = Promise.withResolvers<void>();
  const onFailure = (failure: Error): void => {
    handler.abort(failure.message);
    failed.resolve();
  };
  const life = new Life(logger, onFailure, options.clock);
  const { clock, failStop } = life;
  const random = createSystemRandom();
  const env = { clock, failStop, random, hasher, logger, crypto: systemCrypto };
  const { rateLimitedSeconds } = options;
  const placements = new Placements(options.defaultPolicy);
  const { copies } = placements;
  const node = createNode({
    env: { ...env, transport: NO_NETWORK },
    data: openScratchData(sqlite, env),
    runtime,
    config: { ...CONFIG, copies, secrets: [random.bytes(32)], rateLimitedSeconds },
  });
  const fetch = placements.inFrontOf(handler.of(node.fetch));
  const stop = async (): Promise<void> => {
    handler.abort("The test store was reset or closed");
    // After a failure, the node's own stop never resolves.
    if (life.failure === null) await Promise.race([node.stop(), failed.promise]);
    life.end();
  };
  try {
    node.start();
    await untilReady(fetch, options.clock);
  } catch (error) {
    await stop();
    throw life.failure ?? error;
  }
  return { fetch, stop };
}

async function untilReady(fetch: ClientFetch, clock: MachineClock): Promise<void> {
  const giveUpMs = clock.monotonicMs() + READY_TIMEOUT_MS;
  for (;;) {
    await nextTurn(clock);
    const response = await fetch(new Request(`${STORE_URL}/readyz`), { isHost: true });
    if (response.ok) return;
    if (clock.monotonicMs() >= giveUpMs)
      throw new Error(`The test store did not start: ${await response.text()}`);
  }
}

function loggerOf(log: TestLog | undefined): Logger {
  const say =
    (level: keyof TestLog): Logger["info"] =>
    (event, fields = {}) =>
      log?.[level](event, fields);
  return { debug: () => undefined, info: say("info"), warn: say("warn"), error: say("error") };
}
