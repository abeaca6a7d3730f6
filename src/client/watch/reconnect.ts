/** A watch that outlives its connections: it resumes from the last `sync`, at whichever server works. */
import type { KeptNumbers } from "../../core/encoding/json-numbers.ts";
import { type Bounds, checkReachable } from "../confinement/guard.ts";
import {
  adviseKind,
  GyreConnectionError,
  GyreError,
  isFromGyre,
  isRateLimited,
  type NamespaceKind,
  retryAfterMs,
} from "../contract/errors.ts";
import type { WatchEvent, WatchOptions } from "../contract/watch-types.ts";
import { namespacePath, withQuery } from "../contract/wire.ts";
import { pick } from "../encoding/inherited.ts";
import { endpointOrder } from "../endpoints/endpoint-list.ts";
import type { Link } from "../transport/request.ts";
import { onAbort, unlessAborted } from "../transport/signals.ts";
import { connect } from "./connection.ts";

/** The server's default. */
export const BEAT_SECONDS = 5;
const SILENT_BEATS_MAX = 3;
/** The silence that is tolerated while a connection catches up, however short the beat. */
const CATCH_UP_SILENCE_MS = 15_000;
/** The tolerated silence doubles up to this while all servers fail. */
const SILENCE_CAP_MS = 60_000;
/** Base and cap of the pause before a reconnect. Full jitter spreads out the watchers of a node that has failed. */
const RECONNECT_BASE_MS = 250;
const RECONNECT_CAP_MS = 5_000;

export interface WatchContext extends Link, Bounds {
  readonly endpoints: readonly string[];
  readonly timeoutMs: number;
  readonly retries: number;
  /** Present where the runtime may limit the requests of a process. */
  readonly watchLimit?: { beginWatch(): () => void } | undefined;
  readonly numbers: KeptNumbers;
  /** Set by a mirror, whose age depends on the times of the syncs. */
  readonly needsAge?: boolean;
  /** For the error if the namespace is missing. */
  kindOf?(namespace: string): NamespaceKind;
}

/** Lets a mirror ask for a current `sync`. A node sends one as soon as a resumed watch has caught up. */
export interface Renewal {
  /**
   * Set by the watch. Replaces the connection, unless that has yet to deliver a current `sync`: frequent calls would
   * otherwise never let it. `wantedMs` is the monotonic time that the `sync` must exceed.
   */
  renew?: (wantedMs: number) => void;
}

export type Events = AsyncGenerator<WatchEvent, void, void>;
type Failure = GyreError | GyreConnectionError;

function targetOf(context: WatchContext, options: WatchOptions): string {
  const namespace = options.namespace ?? context.namespace;
  checkReachable(context, namespace);
  const query = pick(options, "prefix", "key", "state", "values", "beat", "expiries");
  const { prefix } = context;
  const whole =
    query.key === undefined
      ? { prefix: prefix + (query.prefix ?? "") }
      : { key: prefix + query.key };
  return withQuery(namespacePath("watch", namespace), prefix ? { ...query, ...whole } : query);
}

function advised(error: unknown, context: WatchContext, { namespace }: WatchOptions): unknown {
  return adviseKind(error, context.kindOf?.(namespace ?? context.namespace));
}

/**
 * How long a server may send nothing. A connection that is current loses nothing by leaving, so three beats are enough.
 * One that catches up has no id for what it has received, and the next would begin again: if overloaded servers stall
 * more often than the state takes, it would never end. So it waits longer, and longer still after each round of
 * failures, until some connection lasts.
 */
function silenceMsOf({ beat }: WatchOptions, isCatchingUp: boolean, rounds: number): number {
  const beatsMs = (Math.max(1, Number(beat)) || BEAT_SECONDS) * SILENT_BEATS_MAX * 1000;
  const firstMs = isCatchingUp ? CATCH_UP_SILENCE_MS : beatsMs;
  return Math.max(beatsMs, Math.min(SILENCE_CAP_MS, firstMs * 2 ** rounds));
}

/** Servers that are known to be unhealthy come last. */
function bestFirst(context: WatchContext): string[] {
  const states = endpointOrder(context, context.endpoints)(true);
  return [...new Set(states.map(({ url }) => url))];
}

/** A watch counts for all its life, so that it cannot lose its place when it reconnects. */
export async function* reconnecting(
  context: WatchContext,
  options: WatchOptions,
  signal: AbortSignal,
  renewal: Renewal,
): Events {
  const endWatch = context.watchLimit?.beginWatch();
  // The `finally` runs only later, or never if nobody asks for another event.
  const stopSignal = endWatch && onAbort(signal, endWatch);
  try {
    yield* followStreams(context, options, signal, renewal);
  } finally {
    stopSignal?.();
    endWatch?.();
  }
}

async function* followStreams(
  context: WatchContext,
  options: WatchOptions,
  signal: AbortSignal,
  renewal: Renewal,
): Events {
  const { world } = context;
  const target = targetOf(context, options);
  const endpoints = bestFirst(context);
  let attemptsLeft = Math.max(endpoints.length, (options.retries ?? context.retries) + 1);
  let { lastEventId } = options;
  let hasYielded = false;
  let hasSynced = false;
  /** The servers that failed in this round, and the number of rounds, since the last progress. */
  const failed = new Map<string, Failure>();
  let rounds = 0;
  /** Returns how long the servers ask to wait. Throws if no attempt is left. */
  const noteFailure = (endpoint: string, error: Failure): number => {
    if (isRateLimited(error)) {
      if (!hasSynced && --attemptsLeft <= 0) throw error;
      options.onRetry?.(error);
      return retryAfterMs(error);
    }
    failed.set(endpoint, error);
    const failures = [...failed.values()];
    if (!hasSynced && --attemptsLeft <= 0 && failed.size === endpoints.length)
      throw finalError(failures);
    options.onRetry?.(error);
    if (failed.size < endpoints.length) return 0;
    failed.clear();
    rounds++;
    return Math.min(RECONNECT_CAP_MS, ...failures.map(retryAfterMs));
  };
  /** The server of a connection that was renewed or rate limited. It works, whereas one before it may hang. */
  let kept: string | undefined;
  for (;;) {
    const endpoint: string = kept ?? (bestFirst(context).find((url) => !failed.has(url)) as string);
    kept = undefined;
    const sentMs = world.nowMs();
    let hasProgressed = false;
    let isCatchingUp = false;
    // Without an id the server starts from now, and cannot know that this leaves a gap.
    let hasGap = hasYielded && !lastEventId && !options.state;
    let pauseMs = 0;
    const cut = new AbortController();
    const stopSignal = onAbort(signal, () => cut.abort());
    renewal.renew = () => hasProgressed && lastEventId && cut.abort();
    try {
      const connection = {
        ...context,
        endpoint,
        target,
        omitDeleted: options.omitDeleted,
        lastEventId,
        silenceMs: () => silenceMsOf(options, isCatchingUp, rounds),
        signal: cut.signal,
      };
      for await (const event of connect(connection)) {
        if (hasGap) yield { type: "reset" };
        hasGap = false;
        if (event.type === "reset") lastEventId = undefined;
        if (event.type === "sync") {
          lastEventId = event.id;
          hasSynced = true;
          // A node that is cut off can only name a time before the request.
          hasProgressed ||= event.monotonicMs >= sentMs;
        }
        isCatchingUp = !(hasProgressed && lastEventId);
        if (hasProgressed) {
          failed.clear();
          rounds = 0;
        }
        hasYielded = true;
        yield event;
      }
      if (!hasProgressed) throw new GyreConnectionError(endpoint, { cause: "the stream ended" });
    } catch (error) {
      if (!cut.signal.aborted) {
        if (!isTransient(error)) throw advised(error, context, options);
        pauseMs = noteFailure(endpoint, error);
        if (isRateLimited(error)) kept = endpoint;
      }
    } finally {
      stopSignal();
    }
    if (signal.aborted) return;
    if (cut.signal.aborted) {
      kept = endpoint;
      continue;
    }
    pauseMs += world.chance() * Math.min(RECONNECT_CAP_MS, RECONNECT_BASE_MS * 2 ** rounds);
    await pause(context, pauseMs, hasSynced, signal);
  }
}

function pause(
  { world }: WatchContext,
  delayMs: number,
  hasSynced: boolean,
  signal: AbortSignal,
): Promise<void> {
  const slept = hasSynced ? world.sleepToReconnect?.(delayMs, signal) : undefined;
  return unlessAborted(slept ?? world.sleep(delayMs, signal), signal);
}

/**
 * Only a node's own refusal is final, and no page of a proxy. A missing route is transient too: only one of the
 * endpoints may have a wrong address.
 */
function isTransient(error: unknown): error is Failure {
  if (!(error instanceof GyreError)) return error instanceof GyreConnectionError;
  return (
    !isFromGyre(error.problem) ||
    error.wrongAddress ||
    error.status >= 500 ||
    [408, 423, 429].includes(error.status)
  );
}

/** A node's refusal says more than a server that is down. A missing route is the cause only if all lack it. */
function finalError(failures: readonly Failure[]): Failure {
  const other =
    failures.find((each) => each instanceof GyreError && !each.wrongAddress) ??
    failures.find((each) => each instanceof GyreConnectionError);
  if (other) return other;
  const [first] = failures as [GyreError];
  first.message = `Cannot watch at ${failures.map((each) => each.endpoint).join(", ")}: no such route. Check the address`;
  return first;
}
