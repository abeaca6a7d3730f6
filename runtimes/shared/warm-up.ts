/**
 * Lets the runtime compile the ways of a put and a get before clients take them. Three nodes that live in this process's memory form a
 * cluster of their own on loopback, and get requests for a while. They know nothing of the real node, its data or its secret.
 */
import { connect } from "node:net";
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
import type { RuntimeParts } from "./runtime-parts.ts";

const USUAL_MS = 3_000;
const ROWS_IN_USE = 10_000;
const HOST = "127.0.0.1";
const NODES = 3;
const CONNECTIONS_EACH = 8;
const KEYS = 500;
/** By then the runtimes have compiled what they are going to. */
const REQUESTS_ENOUGH = 20_000;
const VALUE = "v".repeat(100);
const LOOK_MS = 5;
const silent = (): void => undefined;

interface Stage {
  readonly parts: RuntimeParts;
  readonly sqlite: SqliteDriver;
  readonly env: Env;
  readonly secret: Uint8Array;
  /** Ends what was opened, the last one first. */
  readonly closers: (() => void | Promise<void>)[];
}

interface Tally {
  readonly isOver: () => boolean;
  succeeded: number;
}

type Runtime = Pick<Stage, "parts" | "sqlite"> & {
  readonly env: Omit<Env, "transport">;
  readonly isStopping: () => boolean;
};

/**
 * Unless it is told otherwise, only a node warms up that comes back to a cluster in use: others serve meanwhile, and it gets its share
 * of the load at once. Never fails: a cold node is better than none.
 */
export async function warmUpIfDue(
  runtime: Runtime,
  { warmUpMs, clusterSecretFile }: Pick<ServeConfig, "warmUpMs" | "clusterSecretFile">,
  rows: number,
): Promise<void> {
  const forMs = warmUpMs ?? (clusterSecretFile !== null && rows >= ROWS_IN_USE ? USUAL_MS : 0);
  if (forMs === 0) return;
  const { logger } = runtime.env;
  logger.info("warming-up", { msAtMost: forMs });
  const beganMs = performance.now();
  try {
    const requests = await warmUp(runtime, forMs);
    logger.info("warmed-up", { requests, ms: Math.round(performance.now() - beganMs) });
  } catch (error) {
    logger.warn("warm-up-failed", { error: String(error) });
  }
}

/** Returns how many requests have succeeded. Nothing of it is left afterwards. */
async function warmUp(
  { parts, sqlite, env: given, isStopping }: Runtime,
  forMs: number,
): Promise<number> {
  const endMs = performance.now() + forMs;
  const isOver = () =>
    performance.now() > endMs || tally.succeeded >= REQUESTS_ENOUGH || isStopping();
  const tally: Tally = { isOver, succeeded: 0 };
  const transport = parts.createTransport({ answerBytesMax: BODY_LIMITS.peerBytesMax });
  const logger = { debug: silent, info: silent, warn: silent, error: silent };
  const env = { ...given, logger, transport };
  const closers: Stage["closers"] = [() => transport.close()];
  const stage = { parts, sqlite, env, secret: env.random.bytes(32), closers };
  try {
    const nodes: ScratchNode[] = [];
    while (nodes.length < NODES) nodes.push(await startScratchNode(stage, nodes[0]?.peerUrl));
    for (const { node, url } of nodes) {
      const isReady = async () => (await node.fetch(new Request(`${url}/readyz`))).status === 200;
      while (!isOver() && !(await isReady())) await sleep(env.clock, LOOK_MS);
    }
    const urls = nodes.flatMap(({ url }) => Array<URL>(CONNECTIONS_EACH).fill(new URL(url)));
    await Promise.all(urls.map((url) => keepAsking(url, env, tally)));
    return tally.succeeded;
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
    ...{ host: HOST, port: 0, ...PEER_LISTENER_LIMITS },
    handler: (request) => node.peer(request),
    admit: (head) => node.admitPeer(head),
  });
  closers.push(() => peers.close(0));
  const node: GyreNode = createNode({
    env,
    data: openScratchData(sqlite, env),
    runtime: parts.name,
    config: {
      ...{ region: "here", zone: "here", weight: 1, role: "storage", url: `http://${HOST}` },
      ...{ peerUrl: peers.url, join: join === undefined ? [] : [join], bootstrapExpect: NODES },
      ...{ partitions: 16, copies: NODES, secrets: [secret], cacheBytes: 1 << 20 },
      ...{ durability: "power", corsOrigins: [], requestTimeoutMs: 1_000, gossipIntervalMs: 100 },
      ...{ open: false, loopbackOnly: true },
    },
  });
  // Its listeners end first: a store that is closed takes no writes.
  closers.splice(1, 0, () => node.stop());
  const { fetch } = node;
  const clients = await parts.listenClient({ host: HOST, port: 0, fetch, shortWay: KEYS_PATH });
  closers.push(() => clients.close(0));
  node.start();
  return { node, url: clients.url, peerUrl: peers.url };
}

/** On a bare socket: `fetch` would take most of the time for itself. Answers are so short that each comes in one piece. */
function keepAsking({ host, port }: URL, { random }: Env, tally: Tally): Promise<void> {
  const socket = connect({ host: HOST, port: Number(port), noDelay: true, timeout: 2_000 });
  const ask = (): void => {
    const head = `${KEYS_PATH}default/key-${random.below(KEYS)} HTTP/1.1\r\nHost: ${host}\r\n`;
    if (tally.isOver()) socket.destroy();
    else if (tally.succeeded > KEYS && random.below(2) === 0) socket.write(`GET ${head}\r\n`);
    else socket.write(`PUT ${head}Content-Length: ${VALUE.length}\r\n\r\n${VALUE}`);
  };
  socket
    .on("connect", ask)
    .on("error", silent)
    .on("timeout", () => socket.destroy());
  socket.on("data", (answer) => {
    if (answer.includes("HTTP/1.1 2")) tally.succeeded++;
    ask();
  });
  return new Promise((resolve) => {
    socket.once("close", () => resolve());
  });
}
