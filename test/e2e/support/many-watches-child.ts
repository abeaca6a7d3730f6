/** Opens as many watches as the runtime allows, at the node in its argument, and prints what still works as JSON. */
import { createClient } from "../../../src/client/client.ts";
import { tryLock } from "../../../src/client/coordination/lock.ts";

export interface WatchesReport {
  readonly opened: number;
  /** How a watch, a watch of keys and a mirror have ended that did not fit. */
  readonly refusals: readonly string[];
  readonly served: number;
  readonly wasLockHeld: boolean;
  /** How many watches fitted after each way to free places. */
  readonly reopened: Readonly<Record<string, number>>;
}

/** Ends the loop if nothing refuses. */
const WATCHES_MAX = 400;
const BURST_CALLS = 1_000;
const LEASE_MS = 3_000;
/** They outlast the first lease. */
const RENEWALS = 4;

const [endpoints = ""] = process.argv.slice(2);
const client = createClient({ endpoints, timeoutMs: 60_000 });
const watches: ReturnType<typeof client.watch>[] = [];

function endOf(opening: Promise<unknown>): Promise<string> {
  return opening.then(() => "opened", String);
}

/** Returns how many more have fitted. Each has a client of its own, as on a server with one for each visitor. */
async function fill(): Promise<number> {
  const before = watches.length;
  while (watches.length < WATCHES_MAX) {
    const watch = createClient({ endpoints }).watch({ key: `inbox:${watches.length}` });
    if ((await endOf(watch.next())) !== "opened") break;
    watches.push(watch);
  }
  return watches.length - before;
}

async function close(count: number): Promise<void> {
  await Promise.all(watches.splice(0, count).map((watch) => watch.return()));
}

/** Returns the fewest calls that a burst has had served. The bursts go on until the lock was renewed often, or lost. */
async function burstUnderLock(): Promise<Pick<WatchesReport, "served" | "wasLockHeld">> {
  const lock = await tryLock(client, `lock:${process.pid}`, {
    namespace: "atomic",
    leaseMs: LEASE_MS,
  });
  if (!lock) throw new Error("The lock is taken");
  const expiries = new Set<number>();
  let served = BURST_CALLS;
  while (expiries.size <= RENEWALS && !lock.signal.aborted) {
    const calls = Array.from({ length: BURST_CALLS }, (_, i) =>
      i % 2 === 0 ? client.get(`k${i}`) : client.put(`k${i}`, "v"),
    );
    const ends = await Promise.allSettled(calls);
    served = Math.min(served, ends.filter(({ status }) => status === "fulfilled").length);
    expiries.add(lock.holder.expiresMs);
  }
  return { served, wasLockHeld: await lock.release() };
}

const opened = await fill();
const refusals = [await endOf(client.watch({ key: "k" }).next()), await endOf(client.mirror("k"))];
const burst = await burstUnderLock();
const reopened: Record<string, number> = { nothing: await fill() };

await close(1);
reopened["return"] = await fill();

// Two of the three keys get a place.
await close(2);
refusals.push(await endOf(client.watch({ keys: ["a", "b", "c"] }).next()));
refusals.push(await endOf(client.mirror(["a", "b", "c"])));
reopened["refusedKeys"] = await fill();

await close(2);
const mirror = await client.mirror(["a", "b"]);
mirror.close();
await mirror.closed;
reopened["mirror"] = await fill();

await close(2);
const several = client.watch({ keys: ["a", "b"] });
await several.next();
await several.return();
const replacement = client.watch({ keys: ["a", "b"] });
await replacement.next();
await replacement.return();
reopened["keys"] = await fill();

// Nobody reads from this one any more.
await close(1);
const controller = new AbortController();
await client.watch({ key: "k", signal: controller.signal }).next();
controller.abort();
reopened["abort"] = await fill();

await close(watches.length);
process.stdout.write(
  JSON.stringify({ opened, refusals, ...burst, reopened } satisfies WatchesReport),
);
