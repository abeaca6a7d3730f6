/** Stands between a test store's callers and its node, and fails as a network does. */
import { onAbort, unlessAborted } from "../../src/client/transport/signals.ts";
import { OPERATIONS_PATHS, WATCH_PATH } from "../../src/node.ts";
import type { ClientFetch } from "../http-server/listener.ts";
import { isStartedByTimer, type KeepAlive } from "./keep-alive.ts";

const READ_METHODS = ["GET", "HEAD", "OPTIONS"];
const READ_OPERATIONS: readonly unknown[] = ["get", "check"];

export class Network {
  readonly #node: ClientFetch;
  readonly #alive: KeepAlive;
  readonly #wallMs: () => number;
  /** Each ends one outage. */
  readonly #outages = new Set<() => void>();
  /** Each breaks the stream of one open watch. */
  readonly #watches = new Set<(reason: unknown) => void>();
  #responsesToLose = 0;

  constructor(node: ClientFetch, alive: KeepAlive, wallMs: () => number) {
    this.#node = node;
    this.#alive = alive;
    this.#wallMs = wallMs;
  }

  /** Outages may overlap. The result ends this one. */
  outage(): () => void {
    const endActivity = this.#alive.begin("fault");
    const end = (): void => {
      this.#outages.delete(end);
      endActivity();
    };
    this.#outages.add(end);
    this.breakWatches();
    return end;
  }

  loseNextResponse(): void {
    this.#responsesToLose++;
  }

  endFaults(): void {
    for (const end of this.#outages) end();
    this.#responsesToLose = 0;
  }

  breakWatches(): void {
    for (const breakOff of this.#watches) breakOff(brokenConnection());
  }

  /** Rejects like Node's fetch. `rawTarget` is the path and query as they were on the wire, if there was one. */
  send(request: Request, rawTarget?: string): Promise<Response> {
    const { pathname } = new URL(request.url);
    const isWatch = pathname.startsWith(WATCH_PATH);
    const isByTimer = isStartedByTimer();
    // A lease is renewed for as long as that succeeds, and a watch reconnects for as long as that fails.
    const isRoutine = (response: Response | undefined): boolean =>
      response?.ok ? isByTimer : isWatch;
    const respond = async (): Promise<Response> => {
      const { signal } = request;
      signal.throwIfAborted();
      if (this.#outages.size > 0) throw refusedConnection();
      const mayBeLost = this.#responsesToLose > 0 && (await isWrite(request, pathname));
      const info = { isDirect: true, ...(rawTarget !== undefined && { rawTarget }) };
      const response = await unlessAborted(Promise.resolve(this.#node(request, info)), signal);
      if (mayBeLost && response.ok && this.#responsesToLose > 0) {
        this.#responsesToLose--;
        await response.body?.cancel();
        throw brokenConnection();
      }
      // A server's listener adds it. Clients date their writes by it, also those in another process.
      response.headers.set("date", new Date(this.#wallMs()).toUTCString());
      if (!(isWatch && response.ok && response.body)) return response;
      const { status, headers } = response;
      return new Response(this.#breakable(response.body, signal), { status, headers });
    };
    return this.#alive.during(respond, isRoutine);
  }

  #breakable(body: ReadableStream<Uint8Array>, signal: AbortSignal): ReadableStream<Uint8Array> {
    const reader = body.getReader();
    const endActivity = this.#alive.begin("watch");
    let stream: ReadableStreamDefaultController<Uint8Array>;
    let stopSignal = (): void => undefined;
    const release = (): void => {
      this.#watches.delete(breakOff);
      endActivity();
      stopSignal();
      reader.cancel().catch(() => undefined);
    };
    const breakOff = (reason: unknown): void => {
      release();
      stream.error(reason);
    };
    this.#watches.add(breakOff);
    return new ReadableStream({
      start: (controller) => {
        stream = controller;
        stopSignal = onAbort(signal, breakOff);
        // The outage began while the node was opening the watch.
        if (this.#outages.size > 0) breakOff(brokenConnection());
      },
      pull: () =>
        reader.read().then(({ done, value }) => {
          if (!this.#watches.has(breakOff)) return;
          if (!done) return stream.enqueue(value);
          release();
          stream.close();
        }, breakOff),
      cancel: release,
    });
  }
}

/** Whether it changes keys. Batches, transactions and Cloudflare's bulk get use POST even if they only read. */
async function isWrite(request: Request, path: string): Promise<boolean> {
  if (READ_METHODS.includes(request.method) || path.startsWith("/v1/namespaces")) return false;
  if (request.method !== "POST") return true;
  if (!OPERATIONS_PATHS.some((prefix) => path.startsWith(prefix)))
    return path.startsWith("/v1/") || !path.endsWith("/bulk/get");
  try {
    const { ops } = (await request.clone().json()) as { ops: readonly { op: unknown }[] };
    return ops.some(({ op }) => !READ_OPERATIONS.includes(op));
  } catch {
    // Another encoding, or a body that the node will refuse.
    return true;
  }
}

/** The client concludes from `syscall` that nothing was sent. */
function refusedConnection(): TypeError {
  const facts = { code: "ECONNREFUSED", syscall: "connect" };
  return fetchFailure("connect ECONNREFUSED (an outage of the test store)", facts);
}

function brokenConnection(): TypeError {
  const facts = { code: "ECONNRESET", syscall: "read" };
  return fetchFailure("read ECONNRESET (the test store broke the connection)", facts);
}

function fetchFailure(message: string, facts: object): TypeError {
  return new TypeError("fetch failed", { cause: Object.assign(new Error(message), facts) });
}
