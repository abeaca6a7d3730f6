/** The package's main export: a cluster member inside an application. It installs no process-wide handlers. */

import "./embedded/check-node.cts";
import "./embedded/check-globals.cts";
import { createClient } from "../src/client/client.ts";
import { cannotUse } from "../src/client/contract/checks.ts";
import { withInheritedData } from "../src/client/encoding/inherited.ts";
import type { ServeConfig } from "../src/config/config.ts";
import { urlOf } from "../src/config/config-values.ts";
import { nameOptions, resolveEmbeddedConfig } from "../src/config/embedded-config.ts";
import { LockedError } from "../src/env/files.ts";
import type { Logger } from "../src/env/logger.ts";
import { checkSuspiciousPath, clusterDirectoryWarnings } from "../src/program/platform/paths.ts";
import { cliFiles } from "./cli/platform-files.ts";
import { realClientTime } from "./embedded/client-time.ts";
import { withFreePorts } from "./embedded/free-ports.ts";
import { isInMemory } from "./embedded/in-memory.ts";
import { Life } from "./embedded/life.ts";
import { localRequest } from "./embedded/local-request.ts";
import type { EmbeddedNode, NodeLogger, NodeOptions } from "./embedded/options.ts";
import { RequestHandler } from "./embedded/request-handler.ts";
import { findOrStart, type RunningNode } from "./embedded/running-nodes.ts";
import type { ClientFetch } from "./http-server/listener.ts";
import { problemResponse } from "./http-server/refusals.ts";
import { partsOfRuntime } from "./startup/parts-of-runtime.ts";
import { runNode, type StartedNode } from "./startup/run-node.ts";
import { monotonicMs, sleep } from "./system/real-timers.ts";
import { createSystemEnv } from "./system/system-env.ts";

export type * from "./embedded/options.ts";

const READY_TIMEOUT_MS = 60_000;
const READY_POLL_MS = 50;
const CLOSE_GRACE_MS = 5_000;
const LEVELS = ["debug", "info", "warn", "error"] as const;
/** Requests never leave the process. The client only needs a host name that every node accepts. */
const HERE = "http://localhost";
/** Unlike a 503, it ends a watch or mirror: this client has no other node, and this one will not come back. */
const GONE = { status: 410, code: "node_closed", title: "The embedded node has ended" };

/**
 * Starts a node, which then looks for its cluster. If this process already runs a node with the same directory and
 * options, as after a hot reload, returns that node. Rejects with a readable message if an option is invalid (before
 * opening anything), or if the directory, its lock or an address is unavailable.
 */
export async function createNode(given: NodeOptions = {}): Promise<EmbeddedNode> {
  const options = withInheritedData(given);
  const node = isInMemory(options) ? await startInMemory(options) : await startOnDisk(options);
  const { id, urls, fetch, failed, removed, close } = node;
  return {
    id,
    urls,
    fetch: (request, context) => fetch(request, infoOf(context)),
    // Not shared, so that the client throws the error classes of the caller's copy of the modules.
    client: (clientOptions) => {
      const options = withInheritedData(clientOptions ?? {});
      for (const name of ["endpoints", "fetch", "world"]) {
        if (Reflect.get(options, name) !== undefined)
          throw cannotUse(`the option ${name} with a node's client: use createClient for that`);
      }
      return createClient({
        // A call within the process needs no connection.
        connections: Number.POSITIVE_INFINITY,
        ...options,
        endpoints: HERE,
        world: { ...realClientTime, fetch: fetchHere(node) },
      });
    },
    ready: (timeoutMs = READY_TIMEOUT_MS) => untilReady(node, timeoutMs),
    failed,
    removed,
    close,
  };
}

function startOnDisk(options: NodeOptions): Promise<RunningNode> {
  return withFreePorts(options, async (chosen) => {
    const config = await readOptions(chosen);
    return await findOrStart(config.dataDirectory, options, () => start(config, options));
  });
}

/** Each call starts a node of its own, so they cannot all have the default port. */
function startInMemory(options: NodeOptions): Promise<RunningNode> {
  const { advertisePeer, peerListen = advertisePeer ? undefined : "127.0.0.1:0" } = options;
  return withFreePorts({ ...options, peerListen }, async (chosen) =>
    start(await readOptions(chosen), options, true),
  );
}

async function readOptions(options: NodeOptions): Promise<ServeConfig> {
  const config = resolveEmbeddedConfig({ ...options }, ["logger"]);
  const platform = { files: cliFiles };
  const warnings = [...config.warnings];
  try {
    for (const path of config.suspiciousPaths)
      warnings.push(await checkSuspiciousPath(platform, path));
  } catch (error) {
    throw new Error(nameOptions((error as Error).message), { cause: error });
  }
  warnings.push(...(await clusterDirectoryWarnings(platform, config.dataDirectory)));
  return { ...config, warnings };
}

async function start(
  config: ServeConfig,
  options: NodeOptions,
  inMemory = false,
): Promise<RunningNode> {
  let hostLogger = options.logger;
  const logger = loggerOf(() => hostLogger, options.logLevel);
  const failed = Promise.withResolvers<Error>();
  const released = Promise.withResolvers<void>();
  const onGone = (): void => released.resolve();
  const handler = new RequestHandler();
  /** Never closed in order: `stop` drains the listener instead. */
  const listenerHandler = new RequestHandler();
  let node: StartedNode | null = null;
  let abandonData = (): void => undefined;
  const life = new Life(logger, (failure) => {
    abandonData();
    handler.abort(failure.message);
    listenerHandler.abort(failure.message);
    // If the node fails during startup, the start cleans up.
    if (node !== null)
      void node
        .abandon()
        .then(onGone, onGone)
        .then(() => failed.resolve(failure));
  });
  for (const { event, fields } of config.warnings) logger.warn(event, fields);
  const env = await createSystemEnv(logger);
  try {
    node = await runNode(await partsOfRuntime(), config, {
      env: { ...env, clock: life.clock, failStop: life.failStop },
      inMemory,
      wrap: (fetch) => handler.of(fetch),
      wrapListener: (fetch) => listenerHandler.of(fetch),
      hasFailed: () => life.failure !== null,
      onData: (abandon) => {
        abandonData = abandon;
      },
    });
    // A timer may have stopped the node while its listeners were opening.
    if (life.failure !== null) {
      await node.abandon();
      throw life.failure;
    }
  } catch (error) {
    life.end();
    throw life.failure ?? explainLock(error);
  }
  const { nodeId, fetch, removed, stop } = node;
  let closing: Promise<void> | null = null;
  const close = async (): Promise<void> => {
    await handler.close("It was closed", CLOSE_GRACE_MS);
    try {
      // If the node fails while stopping, `stop` never resolves.
      if (life.failure === null) await Promise.race([stop(), failed.promise]);
    } catch (error) {
      if (life.failure === null) throw error;
    }
    if (life.failure !== null) await failed.promise;
    life.end();
  };
  const running: RunningNode = {
    id: nodeId,
    urls: urlsOf(config),
    fetch,
    failed: failed.promise,
    removed,
    released: released.promise,
    closedBecause: () => handler.closedBecause,
    setLogger: (next) => {
      hostLogger = next;
    },
    close: () => {
      closing ??= close().finally(onGone);
      return closing;
    },
  };
  void node.clusterTooOld.then((reason) => {
    const fail = (): void => failed.resolve(new Error(reason));
    running.close().then(fail, fail);
  });
  return running;
}

function urlsOf({ peerListen, listen, https, healthListen }: ServeConfig): EmbeddedNode["urls"] {
  return {
    peerListen: urlOf(peerListen),
    ...(listen !== null && { listen: urlOf(listen) }),
    ...(https !== null && { httpsListen: urlOf(https.listen, "https") }),
    ...(healthListen !== null && { healthListen: urlOf(healthListen) }),
  };
}

/** Threads do not share the table of running nodes, and the file lock cannot distinguish a thread from a process. */
function explainLock(error: unknown): unknown {
  if (error instanceof Error && error.cause instanceof LockedError)
    error.message += " A worker thread counts as a process: call createNode in one thread only.";
  return error;
}

function loggerOf(
  current: () => NodeLogger | undefined,
  logLevel: keyof NodeLogger = "info",
): Logger {
  const say = (level: keyof NodeLogger): Logger["info"] => {
    if (LEVELS.indexOf(level) < LEVELS.indexOf(logLevel)) return () => undefined;
    return (event, fields = {}) => current()?.[level](event, fields);
  };
  const audit: Logger["audit"] = (event, fields) => current()?.info(event, fields);
  return { debug: say("debug"), info: say("info"), warn: say("warn"), error: say("error"), audit };
}

/** Under @hono/node-server, abort through its response object: the adapter would log a stream error to the console. */
function infoOf(context: unknown): Parameters<ClientFetch>[1] {
  const { outgoing } = (context ?? {}) as { readonly outgoing?: { destroy?(): void } };
  if (outgoing?.destroy === undefined) return { isDirect: true };
  return { isDirect: true, breakOff: () => outgoing.destroy?.() };
}

/** `fetch` without a network. */
function fetchHere({
  fetch,
  closedBecause,
}: RunningNode): (url: string, init: RequestInit) => Promise<Response> {
  return async (url, init) => {
    const request = localRequest(url, init);
    const { signal } = request;
    signal.throwIfAborted();
    const detail = closedBecause();
    if (detail !== null && url.startsWith(`${HERE}/v1/watch/`))
      return problemResponse({ ...GONE, detail: `${GONE.title}. ${detail}` });
    const aborted = Promise.withResolvers<never>();
    const onAbort = (): void => aborted.reject(signal.reason);
    signal.addEventListener("abort", onAbort);
    try {
      return await Promise.race([fetch(request, { isHost: true }), aborted.promise]);
    } finally {
      signal.removeEventListener("abort", onAbort);
    }
  };
}

async function untilReady({ fetch, closedBecause }: RunningNode, timeoutMs: number): Promise<void> {
  const giveUpMs = monotonicMs() + timeoutMs;
  for (;;) {
    const response = await fetch(new Request(`${HERE}/readyz`), {});
    if (response.ok) return;
    if (closedBecause() !== null) throw new Error(`The node will not be ready: ${closedBecause()}`);
    const { detail } = (await response.json()) as { readonly detail: string };
    if (monotonicMs() >= giveUpMs)
      throw new Error(`The node is not ready after ${timeoutMs} ms: ${detail}`);
    await sleep(READY_POLL_MS);
  }
}
