/** Abort handling without AbortSignal.any, which Next.js's edge runtime lacks. */

type Followers = readonly [all: Set<() => void>, listener: () => void];

/** One listener for each signal: Node warns of a leak when many concurrent calls each add their own. */
const followers = new WeakMap<AbortSignal, Followers>();

/** Calls `act` when the signal aborts, at once if it already has. The result cancels that. */
export function onAbort(
  signal: AbortSignal | undefined,
  act: (reason: unknown) => void,
): () => void {
  if (!signal) return () => undefined;
  const follower = (): void => act(signal.reason);
  if (signal.aborted) follower();
  const [all, listener] = followers.get(signal) ?? follow(signal);
  if (all.add(follower).size === 1) signal.addEventListener("abort", listener);
  return () => {
    // Deno does not exit while a timeout's signal has a listener.
    if (all.delete(follower) && all.size === 0) signal.removeEventListener("abort", listener);
  };
}

function follow(signal: AbortSignal): Followers {
  const all = new Set<() => void>();
  const listener = (): void => {
    for (const each of all) each();
  };
  followers.set(signal, [all, listener]);
  return [all, listener];
}

/** Settles like `promise`, or rejects with the signal's reason as soon as it aborts. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return new Promise((resolve, reject) => {
    const stop = onAbort(signal, reject);
    promise.finally(stop).then(resolve, reject);
  });
}
