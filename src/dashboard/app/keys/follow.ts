/** Follows the changes below a prefix: by watch where possible, and otherwise by polling. */
import type { WatchContext } from "../../../client/watch/reconnect.ts";
import { watch } from "../../../client/watch/watch.ts";
import { authorizedFetch } from "../kit/api.ts";
import { BASE_URL, sleep, visible } from "../kit/browser.ts";
import type { ListedKey } from "../model/folder-scan.ts";
import {
  EVENTS_PER_BEAT_MAX,
  POLLS_AFTER_FLOOD,
  REQUEST_TIMEOUT_MS,
  SLOW_POLL_MS,
  STREAMS_MAX,
} from "../model/limits.ts";

/** All but the first two are reasons for polling. */
export type Liveness = "connecting" | "live" | "interrupted" | "busy" | "crowded";

interface Follower {
  readonly namespace: string;
  readonly prefix: string;
  readonly signal: AbortSignal;
  /** `key` is undefined for a delete. */
  readonly onKey: (name: string, key: ListedKey | undefined) => void;
  /** Changes may have been missed: read everything again. */
  readonly onGap: () => void;
  readonly onLiveness: (liveness: Liveness) => void;
}

const CONTEXT: Omit<WatchContext, "namespace"> = {
  endpoints: [BASE_URL],
  timeoutMs: REQUEST_TIMEOUT_MS,
  retries: 0,
  headers: {},
  scope: {},
  hasGivenFetch: true,
  onHeaders: () => undefined,
  numbers: "value",
  prefix: "",
  world: {
    fetch: authorizedFetch,
    nowMs: () => performance.now(),
    sleep,
    timeout: (delayMs) => AbortSignal.timeout(delayMs),
    chance: Math.random,
  },
};

/** Runs until the signal aborts. A hidden tab neither watches nor polls. */
export async function follow(follower: Follower): Promise<void> {
  const { signal } = follower;
  while (!signal.aborted) {
    await visible(signal);
    const reason = await inFreeSlot(() => stream(follower));
    follower.onLiveness(reason);
    if (reason === "connecting") continue;
    const polls = reason === "busy" ? POLLS_AFTER_FLOOD : 1;
    for (let poll = 0; poll < polls; poll++) {
      await visible(signal);
      follower.onGap();
      await sleep(SLOW_POLL_MS, signal);
    }
  }
}

/** Web Locks count the streams of all windows. Where there are none, only the focused window watches. */
async function inFreeSlot(run: () => Promise<Liveness>): Promise<Liveness> {
  if (!isSecureContext) return document.hasFocus() ? await run() : "crowded";
  for (let slot = 0; slot < STREAMS_MAX; slot++) {
    const result = await navigator.locks
      .request(`gyre-watch-${slot}`, { ifAvailable: true }, (lock) => lock && run())
      // A browser that blocks storage refuses locks too.
      .catch(() => null);
    if (result !== null) return result;
  }
  return "crowded";
}

/** Resolves with the reason why the stream has ended. */
async function stream({
  namespace,
  prefix,
  onKey,
  onGap,
  onLiveness,
  ...follower
}: Follower): Promise<Liveness> {
  const stop = new AbortController();
  const signal = AbortSignal.any([follower.signal, stop.signal]);
  let reason: Liveness = "connecting";
  document.addEventListener("visibilitychange", () => stop.abort(), { signal });
  if (!isSecureContext) addEventListener("blur", () => stop.abort(), { signal });
  // Lists may work while a watch does not, so poll instead of leaving the retries to the client.
  const onRetry = (): void => {
    reason = "interrupted";
    stop.abort();
  };
  let hasGap = true;
  let events = 0;
  try {
    for await (const event of watch(
      { ...CONTEXT, namespace },
      { prefix, expiries: false, signal, onRetry },
    )) {
      if (++events > EVENTS_PER_BEAT_MAX) return "busy";
      if (event.type === "put")
        onKey(event.key, { name: event.key, size: event.size, expiration: event.expiration });
      else if (event.type === "delete") onKey(event.key, undefined);
      else if (event.type === "reset") hasGap = true;
      else {
        if (hasGap) onGap();
        hasGap = false;
        events = 0;
        onLiveness("live");
      }
    }
    return reason;
  } catch {
    return "interrupted";
  } finally {
    stop.abort();
  }
}
