/**
 * Puts a proxy beneath Node's `fetch`, so that a client without options sends as it does in production: small requests
 * straight to the dispatcher, and the others through `fetch`. Sockets are left out, because they would need real time.
 */
import type { ClientWorld } from "../../../src/client/contract/http.ts";
import { globalDispatcher } from "../../../src/client/transport/runtime-fetch.ts";
import type { DispatchOptions, Handler } from "../../../src/client/undici/interface.ts";
import { traitsOf } from "../../../src/client/undici/traits.ts";

const GLOBAL = Symbol.for("undici.globalDispatcher.2");

// Node creates its dispatcher when this global is first read.
Reflect.get(globalThis, "Headers");
const original = globalDispatcher();

/** Only Node has one. */
export const HAS_DISPATCHER = original !== undefined;

/** The result undoes it. REQUIRES: HAS_DISPATCHER. */
export function installDispatcher(fetch: ClientWorld["fetch"]): () => void {
  const Agent = original?.constructor as new () => NonNullable<typeof original>;
  const agent = new Agent();
  // The client bypasses `fetch` only for an Agent whose public method is unchanged.
  const inner = Object.getOwnPropertySymbols(Agent.prototype).find(
    ({ description }) => description === "dispatch",
  );
  const onWait = traitsOf(agent).onWait as symbol;
  Reflect.set(agent, inner as symbol, (options: DispatchOptions, handler: Handler) => {
    const stop = new AbortController();
    Reflect.get(options, onWait)?.((reason: unknown) => stop.abort(reason));
    void carry(fetch, options, handler, stop);
    return true;
  });
  Reflect.set(globalThis, GLOBAL, agent);
  return () => Reflect.set(globalThis, GLOBAL, original);
}

async function carry(
  fetch: ClientWorld["fetch"],
  { origin, path, method, headers: given, body: source }: DispatchOptions,
  handler: Handler,
  stop: AbortController,
): Promise<void> {
  const ignore = (): undefined => undefined;
  const abort = (reason: unknown): void => stop.abort(reason);
  const controller = { rawHeaders: [] as string[], abort, pause: ignore, resume: ignore };
  const fields: readonly string[] = Array.isArray(given) ? given : Object.entries(given).flat();
  const headers = fields.flatMap((name, i) => (i % 2 === 0 ? [[name, fields[i + 1]]] : []));
  const isStream = source instanceof Object && Symbol.asyncIterator in source;
  // At an abort `fetch` just ends the body, and relies on the dispatcher to close the connection first.
  async function* untilClosed(): AsyncGenerator<unknown> {
    yield* source as unknown as AsyncIterable<unknown>;
    stop.signal.throwIfAborted();
  }
  const body = isStream ? Reflect.get(ReadableStream, "from")(untilClosed()) : source;
  try {
    const init = { method, headers, body, signal: stop.signal } as RequestInit;
    // Only the outcome tells whether the proxy has accepted the connection.
    const response = await fetch(origin + path, init).catch((error) => {
      if (error?.cause?.syscall !== "connect") handler.onRequestStart(controller);
      throw error;
    });
    handler.onRequestStart(controller);
    controller.rawHeaders = [...response.headers].flat();
    handler.onResponseStart(controller, response.status, Object.fromEntries(response.headers));
    const sink = new WritableStream({
      write: (chunk) => handler.onResponseData(controller, chunk),
    });
    await response.body?.pipeTo(sink, { signal: stop.signal });
    handler.onResponseEnd();
  } catch (error) {
    handler.onResponseError(controller, error instanceof TypeError ? error.cause : error);
  }
}
