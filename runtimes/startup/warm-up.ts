/**
 * Lets the JIT compile the put and get paths before clients arrive. Three in-memory nodes form a cluster on loopback
 * and serve requests for a while. They have no access to the real node, its data or its secret.
 */
import type { ServeConfig } from "../../src/config/config.ts";
import type { Env } from "../../src/env/env.ts";
import type { SqliteDriver } from "../../src/env/sqlite.ts";
import { sleep } from "../../src/env/worker.ts";
import {
  BODY_LIMITS,
  createNode,
  type GyreNode,
  KEYS_PATH,
  PEER_LISTENER_LIMITS,
} from "../../src/node.ts";
import { openScratchData } from "../../src/offline/open-data.ts";
import { createNetTransport } from "../peer-transport/transport-net.ts";
import { monotonicMs } from "../system/real-timers.ts";
import type { RuntimeParts } from "./runtime-parts.ts";
import { WarmUpClients } from "./warm-up-clients.ts";

const DEFAULT_MS = 3_000;
const ROWS_IN_USE = 10_000;
const HOST = "127.0.0.1";
const NODES = 3;
/** Too small for the warm-up keys, because a node that has just started reads its rows from the database. */
const CACHE_BYTES = 128 * 1024;
const POLL_MS = 5;
const JOIN_POLL_MS = 100;
const silent = (): void => undefined;

interface Stage {
  readonly parts: RuntimeParts;
  readonly sqlite: SqliteDriver;
  readonly env: Env;
  readonly secret: Uint8Array;
  /** Run in reverse order. */
  readonly closers: (() => void | Promise<void>)[];
}

type Runtime = Pick<Stage, "parts" | "sqlite"> & {
  readonly env: Omit<Env, "transport">;
  readonly isStopping: () => boolean;
};

type WarmUpConfig = Pick<ServeConfig, "warmUpMs" | "clusterSecretFile">;

/**
 * Runs before the node starts. By default only a node that rejoins a cluster in use warms up here: the others serve
 * meanwhile, and it gets its full share of the load at once.
 */
export async function warmUpIfDue(
  runtime: Runtime,
  { warmUpMs, clusterSecretFile }: WarmUpConfig,
  rows: number,
): Promise<void> {
  const forMs = warmUpMs ?? (clusterSecretFile !== null && rows >= ROWS_IN_USE ? DEFAULT_MS : 0);
  if (forMs > 0) await tryWarmUp(runtime, forMs);
}

/**
 * Runs beside a node that has started. A new node has no rows, and learns only from its cluster whether that is in use.
 * It warms up while it waits to be admitted, and then stops, so it delays neither a new cluster nor a rebalance.
 */
export async function warmUpWhileWaiting(
  runtime: Runtime,
  { warmUpMs, clusterSecretFile }: WarmUpConfig,
  node: Pick<GyreNode, "keysWhileWaiting">,
): Promise<void> {
  if (warmUpMs !== null || clusterSecretFile === null) return;
  const isStopping = (): boolean => runtime.isStopping() || node.keysWhileWaiting() === null;
  while (!isStopping()) {
    if ((node.keysWhileWaiting() ?? 0) >= ROWS_IN_USE) {
      return await tryWarmUp({ ...runtime, isStopping }, DEFAULT_MS);
    }
    await sleep(runtime.env.clock, JOIN_POLL_MS);
  }
}

/** Never fails, because a cold node is better than none. */
async function tryWarmUp(runtime: Runtime, forMs: number): Promise<void> {
  const { logger } = runtime.env;
  logger.info("warming-up", { msAtMost: forMs });
  const beganMs = monotonicMs();
  try {
    const requests = await warmUp(runtime, forMs);
    logger.info("warmed-up", { requests, ms: Math.round(monotonicMs() - beganMs) });
  } catch (error) {
    logger.warn("warm-up-failed", { error: String(error) });
  }
}

/** Returns the number of successful requests. Leaves nothing behind. */
async function warmUp(
  { parts, sqlite, env: given, isStopping }: Runtime,
  forMs: number,
): Promise<number> {
  const endMs = monotonicMs() + forMs;
  const isOver = () => monotonicMs() > endMs || isStopping();
  const transport = createNetTransport({ responseBytesMax: BODY_LIMITS.peerBytesMax });
  const logger = { debug: silent, info: silent, warn: silent, error: silent };
  const env = { ...given, logger, transport };
  const closers: Stage["closers"] = [() => transport.close()];
  const stage = { parts, sqlite, env, secret: env.random.bytes(32), closers };
  try {
    const nodes: ScratchNode[] = [];
    while (nodes.length < NODES) nodes.push(await startScratchNode(stage, nodes[0]?.peerUrl));
    for (const { node, url } of nodes) {
      const isReady = async () => (await node.fetch(new Request(`${url}/readyz`))).status === 200;
      while (!isOver() && !(await isReady())) await sleep(env.clock, POLL_MS);
    }
    const urls = nodes.map(({ url }) => new URL(url));
    return await new WarmUpClients(env.random, isOver).run(urls);
  } finally {
    for (const close of closers.reverse()) await close();
  }
}

interface ScratchNode {
  readonly node: GyreNode;
  readonly url: string;
  readonly peerUrl: string;
}

async function startScratchNode(stage: Stage, join: string | undefined): Promise<ScratchNode> {
  const { parts, sqlite, env, secret, closers } = stage;
  const peers = await parts.listenPeer({
    host: HOST,
    port: 0,
    ...PEER_LISTENER_LIMITS,
    handler: (request) => node.peer(request),
    admit: (head) => node.admitPeer(head),
  });
  closers.push(() => peers.close(0));
  const node: GyreNode = createNode({
    env,
    data: openScratchData(sqlite, env),
    runtime: parts.name,
    config: {
      region: "here",
      zone: "here",
      weight: 1,
      role: "storage",
      url: `http://${HOST}`,
      peerUrl: peers.url,
      join: join === undefined ? [] : [join],
      bootstrapExpect: NODES,
      partitions: 16,
      copies: NODES,
      secrets: [secret],
      cacheBytes: CACHE_BYTES,
      durability: "power",
      corsOrigins: [],
      requestTimeoutMs: 1_000,
      gossipIntervalMs: 100,
      open: false,
      loopbackOnly: true,
    },
  });
  // Stop the node after all listeners, because a closed store accepts no writes.
  closers.splice(1, 0, () => node.stop());
  const { fetch } = node;
  const clients = await parts.listenClient({ host: HOST, port: 0, fetch, fastPath: [KEYS_PATH] });
  closers.push(() => clients.close(0));
  node.start();
  return { node, url: clients.url, peerUrl: peers.url };
}
