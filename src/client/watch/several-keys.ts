/**
 * A watch of several named keys, merged from one watch for each. That works at nodes of every version, needs only the
 * right to read these keys, and depends only on their owners.
 *
 * Puts and deletes pass through. A `sync` and a `reset` speak of all keys, so those of one watch cannot:
 *
 * - A merged `sync` has the earliest of the watches' latest times. Its id joins theirs, in the order of the keys.
 * - After a `reset`, a reader drops each key that is not named again. So when one watch is reset, the others begin
 *   again without an id, and name their keys too. Each of them then sends a `reset` of its own, which is no news.
 */
import { cannotUse, checkString, wrongType } from "../contract/checks.ts";
import { GyreConnectionError } from "../contract/errors.ts";
import type { WatchEvent, WatchOptions, WatchSync } from "../contract/watch-types.ts";
import { onAbort } from "../transport/signals.ts";
import type { Events, Renewal } from "./reconnect.ts";

/** As in Deno KV. Each key holds a connection. More are a TypeError. */
export const WATCH_KEYS_MAX = 10;
/** What a Worker may open, and a browser to one server over HTTP/1.1. */
const CONNECTIONS_MAX = 6;
/** A node's ids are base64url, and so have none. */
const ID_SEPARATOR = ".";

type WatchOne = (options: WatchOptions, signal: AbortSignal, renewal: Renewal) => Events;

/** The watch of one key. */
interface Part {
  readonly key: string;
  readonly events: Events;
  readonly stop: AbortController;
  readonly renewal: Renewal;
  /** It has no id, and has reported nothing since the merged watch began or was reset. */
  isBlank: boolean;
  /** Its latest since then. */
  sync?: WatchSync | undefined;
}

/** A part's next event, or what has ended it. */
interface Arrival {
  readonly part: Part;
  readonly event?: WatchEvent | undefined;
  readonly error?: unknown;
}

/** A sorted copy without duplicates, so that an id does not depend on their order. @throws TypeError */
export function parseKeys(given: readonly string[]): string[] {
  if (!Array.isArray(given)) throw wrongType("keys", given, "an array");
  const keys = [...new Set<string>(given)];
  for (const key of keys) checkString("a key", key);
  if (keys.length === 0 || keys.length > WATCH_KEYS_MAX)
    throw cannotUse(`${keys.length} keys: want 1 to ${WATCH_KEYS_MAX}, or a prefix`);
  return keys.sort();
}

/**
 * The id for the key at `index`. If the id is that of other keys, some key gets a part that is not its own, and the
 * node resets its watch.
 */
export function partOfId(id: string | undefined, index: number): string | undefined {
  const parts = id?.split(ID_SEPARATOR) ?? [];
  return parts[index] || parts[0] || id;
}

/**
 * Ends when `signal` aborts, and throws the first error that ends a part. Like one watch, it sends a `sync` for each
 * beat. With a `renewal` it sends one for that of any part, so that a mirror ages no more than with one watch.
 * REQUIRES: `keys` come from `parseKeys`, and `options` can be spread.
 */
export async function* watchKeys(
  keys: readonly string[],
  options: WatchOptions,
  watchOne: WatchOne,
  signal: AbortSignal,
  renewal: Renewal | undefined,
): Events {
  const inbox = new Inbox();
  let hasSynced = false;
  let hasReset = false;
  /** What `onRetry` has thrown belongs to the application. */
  const foreign = new Set<unknown>();
  const onRetry: WatchOptions["onRetry"] = (failure) => {
    try {
      options.onRetry?.(failure);
    } catch (error) {
      foreign.add(error);
      throw error;
    }
  };
  const begin = (key: string, lastEventId?: string): Part => {
    const stop = new AbortController();
    const own = {};
    // After its first `sync` a watch never gives up.
    const retries = hasSynced ? Number.POSITIVE_INFINITY : options.retries;
    const events = watchOne({ ...options, key, lastEventId, retries, onRetry }, stop.signal, own);
    const part = { key, events, stop, renewal: own, isBlank: !lastEventId };
    inbox.expect(part);
    return part;
  };
  if (signal.aborted) return;
  let parts = keys.map((key, index) => begin(key, partOfId(options.lastEventId, index)));
  const stopSignal = onAbort(signal, () => parts.forEach(end));
  /** The parts that have sent a `sync` since the last merged one. */
  const synced = new Set<Part>();
  if (renewal) renewal.renew = (wantedMs) => renewBehind(parts, wantedMs);
  try {
    for (;;) {
      const { part, event, error } = await inbox.next();
      if (signal.aborted) return;
      if (part.stop.signal.aborted) continue;
      if (!event) throw foreign.has(error) ? error : explain(error, parts);
      if (event.type !== "reset") part.isBlank = false;
      if (event.type === "sync") {
        part.sync = event;
        synced.add(part);
        const sync = mergedSync(parts);
        if (sync && (renewal || parts.every((each) => synced.has(each)))) {
          synced.clear();
          hasSynced = true;
          yield sync;
        }
      } else if (event.type !== "reset") yield event;
      else if (!(hasReset && part.isBlank)) {
        hasReset = true;
        part.isBlank = true;
        part.sync = undefined;
        parts = parts.map((each) => (each.isBlank ? each : begin(end(each).key)));
        yield event;
      }
      inbox.expect(part);
    }
  } finally {
    stopSignal();
    parts.forEach(end);
  }
}

/** Holds at most one event of each part, so that a slow reader slows the connections down. */
class Inbox {
  readonly #arrivals: Arrival[] = [];
  #wake: (() => void) | undefined;

  expect(part: Part): void {
    const add = (arrival: Arrival): void => {
      this.#arrivals.push(arrival);
      this.#wake?.();
    };
    part.events.next().then(
      ({ value }) => add({ part, event: value as WatchEvent | undefined }),
      (error) => add({ part, error }),
    );
  }

  async next(): Promise<Arrival> {
    if (this.#arrivals.length === 0) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    return this.#arrivals.shift() as Arrival;
  }
}

function end(part: Part): Part {
  part.stop.abort();
  part.events.return().catch(() => undefined);
  return part;
}

function renewBehind(parts: readonly Part[], wantedMs: number): void {
  for (const { sync, renewal } of parts)
    if (sync && sync.monotonicMs <= wantedMs) renewal.renew?.(wantedMs);
}

/** Undefined until every part has one. */
function mergedSync(parts: readonly Part[]): WatchSync | undefined {
  const syncs = parts.flatMap(({ sync }) => sync ?? []);
  if (syncs.length < parts.length) return undefined;
  return {
    type: "sync",
    id: syncs.map(({ id }) => id).join(ID_SEPARATOR),
    timeMs: Math.min(...syncs.map(({ timeMs }) => timeMs)),
    monotonicMs: Math.min(...syncs.map(({ monotonicMs }) => monotonicMs)),
  };
}

/** A runtime that has no connection left queues the request, which looks like a server that does not respond. */
function explain(error: unknown, parts: readonly Part[]): unknown {
  const isCrowded = parts.length > CONNECTIONS_MAX && parts.some(({ sync }) => sync);
  if (isCrowded && error instanceof GyreConnectionError)
    error.message += `. Each key needs a connection, and a Worker or browser may allow only ${CONNECTIONS_MAX}: watch a prefix`;
  return error;
}
