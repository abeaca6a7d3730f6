/** One connection of a watch: sends the request, and turns the stream into events. */
import { type KeptNumbers, parseJson } from "../../core/encoding/json-numbers.ts";
import { ownKey } from "../confinement/keys.ts";
import { GyreConnectionError, GyreError, isClientError } from "../contract/errors.ts";
import type { ClientWorld, HttpResponse } from "../contract/http.ts";
import type { WatchEvent, WatchPut } from "../contract/watch-types.ts";
import { CONTENT_TYPE, fromBase64 } from "../contract/wire.ts";
import { Value } from "../encoding/content.ts";
import { stateOf } from "../endpoints/endpoint-state.ts";
import { exchange } from "../transport/exchange.ts";
import { errorOf, serverErrorOf } from "../transport/failures.ts";
import type { Link } from "../transport/request.ts";
import { onAbort } from "../transport/signals.ts";
import { wallMsOf } from "../transport/system-world.ts";
import { createEventParser, type EventFields } from "./event-parser.ts";

/** If the two clocks drift further apart, the machine has slept or its clock was set. */
const CLOCK_JUMP_MS = 1_000;
/** The last part of the wait for a silent server, which has a timer of its own. */
const LAST_CHANCE_MS = 250;
/**
 * A sync is dated from the sending of the request. If that waited at a starved node, every sync of the connection looks
 * older by that wait. Such a connection is replaced, but not at once, because the node may still be overloaded.
 */
const SLOW_OPEN = { delayMs: 1_000, lifeMs: 15_000 };
const EVENT_STREAM = "text/event-stream";

export interface Connection extends Link {
  readonly timeoutMs: number;
  readonly endpoint: string;
  readonly target: string;
  readonly omitDeleted?: boolean | undefined;
  readonly needsAge?: boolean;
  readonly lastEventId: string | undefined;
  readonly numbers: KeptNumbers;
  /** The client's. Events have their keys without it. */
  readonly prefix: string;
  /** How long the server may send nothing from now on. It is asked again after each event. */
  readonly silenceMs: () => number;
  readonly signal: AbortSignal;
}

/**
 * Ends when the server closes the stream, when `signal` aborts, or when the request's time is no longer of use.
 * @throws GyreError for a refusal or an `end` event, GyreConnectionError for a broken or silent stream.
 */
export async function* connect(connection: Connection): AsyncGenerator<WatchEvent, void, void> {
  const { world, endpoint, lastEventId, silenceMs, signal } = connection;
  const sentTimeMs = wallMsOf(world);
  const sentMonotonicMs = world.nowMs();
  const headers = {
    accept: connection.omitDeleted ? `${EVENT_STREAM}; deleted=omit` : EVENT_STREAM,
    ...(lastEventId && { "last-event-id": lastEventId }),
  };
  const response = await open(connection, headers);
  const isMisdated = connection.needsAge && world.nowMs() - sentMonotonicMs > SLOW_OPEN.delayMs;
  const reader = response.stream?.getReader();
  const cancel = (): void => void reader?.cancel().catch(() => undefined);
  // The fetch of an embedded node does not end a body when its request is aborted.
  const stopSignal = onAbort(signal, cancel);
  try {
    if (!(reader && response.headers.get(CONTENT_TYPE)?.startsWith(EVENT_STREAM)))
      throw errorOf(response);
    const parse = createEventParser();
    for (;;) {
      const { done, value } = await within(world, silenceMs(), reader.read());
      if (done) return;
      for (const fields of parse(value)) {
        const jumpMs = wallMsOf(world) - sentTimeMs - (world.nowMs() - sentMonotonicMs);
        // After a jump one of the clocks is wrong, so take the earlier reading.
        const errorMs = Math.abs(jumpMs) > CLOCK_JUMP_MS ? jumpMs : 0;
        const timeMs = sentTimeMs + Math.min(0, errorMs);
        const monotonicMs = sentMonotonicMs - Math.max(0, errorMs);
        const event = readEvent(fields, response, timeMs, monotonicMs, connection);
        if (event) yield event;
        if (event?.type !== "sync") continue;
        // Only a new request can date a sync again.
        if (errorMs) return;
        const isCurrent = event.monotonicMs >= sentMonotonicMs;
        if (isMisdated && isCurrent && world.nowMs() - sentMonotonicMs >= SLOW_OPEN.lifeMs) return;
      }
    }
  } catch (cause) {
    if (isClientError(cause)) throw cause;
    throw new GyreConnectionError(endpoint, { cause });
  } finally {
    stopSignal();
    cancel();
  }
}

async function open(
  connection: Connection,
  headers: Record<string, string>,
): Promise<HttpResponse> {
  const { endpoint, target, timeoutMs, silenceMs, signal } = connection;
  const outcome = await exchange(
    connection,
    endpoint,
    { method: "GET", target, headers, repeatable: true, streamed: true, accept: [200], signal },
    Math.min(timeoutMs, silenceMs()),
  );
  const error = isClientError(outcome) ? outcome : serverErrorOf(outcome);
  stateOf(connection, endpoint).onWatch(error);
  if (error) throw error;
  return outcome as HttpResponse;
}

/**
 * The timer runs only during a read, so a slow consumer does not look like a silent server. Nor does a pause of this
 * process, after which timers fire before sockets are read: the second timer lets the waiting bytes in.
 */
function within<T>(world: ClientWorld, delayMs: number, read: Promise<T>): Promise<T> {
  const timer = new AbortController();
  return new Promise<T>((resolve, reject) => {
    read.then(resolve, reject);
    world
      .sleep(delayMs - LAST_CHANCE_MS, timer.signal)
      .then(() => world.sleep(LAST_CHANCE_MS, timer.signal))
      .then(() => reject(new Error("the stream is silent")), reject);
  }).finally(() => timer.abort(null));
}

/** The times are those of the request. Undefined for an event of a later version. */
function readEvent(
  fields: EventFields,
  response: HttpResponse,
  timeMs: number,
  monotonicMs: number,
  { numbers, prefix }: Connection,
): WatchEvent | undefined {
  const type = fields.get("event");
  const read = <T>(): T => parseJson(fields.get("data") ?? "", numbers) as T;
  const readKeyed = <T extends { readonly key: string }>(): T => {
    const data = read<T>();
    return { ...data, key: ownKey(prefix, data.key) };
  };
  switch (type) {
    case "put": {
      const { value, ...put } = readKeyed<Omit<WatchPut, "value"> & { readonly value?: string }>();
      if (value === undefined) return { ...put, type };
      const { contentType, metadata, expiration: expires = null } = put;
      const bytes = fromBase64(value);
      return { ...put, type, value: new Value({ bytes, contentType, metadata, expires }, put.key) };
    }
    case "delete":
      return { ...readKeyed(), type };
    case "reset":
      return { type };
    case "sync": {
      // Counted from the request: the time of arrival would hide how long the event was under way.
      const atMs = Number(read<{ readonly atMs: number }>().atMs);
      const id = fields.get("id");
      if (!id || Number.isNaN(atMs)) throw new SyntaxError("a sync lacks its id or time");
      return { type, id, timeMs: timeMs + atMs, monotonicMs: monotonicMs + atMs };
    }
    case "end": {
      const problem = read<Readonly<Record<string, unknown>>>();
      throw new GyreError({ ...response, status: Number(problem["status"] ?? 503) }, problem);
    }
    default:
      return undefined;
  }
}
