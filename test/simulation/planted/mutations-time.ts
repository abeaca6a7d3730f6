/** Each rule about late copies, TTLs, clocks and stalls, left out once. */
import type { Mutation } from "./mutation.ts";

const APPLY = "src/core/atomic/apply.ts";
const REGISTER = "src/core/atomic/register.ts";
const CLOCK = "src/core/records/clock.ts";
const HEARD = "src/cluster/time/heard-clocks.ts";
const LEDGER = "src/core/atomic/ledger.ts";

const ASSUMED = {
  file: APPLY,
  find: "ledger.assumeHorizon(ballotOf(base) > 0 ? time.startMs : time.startMs - args.graceMs);",
};
const FAR_STAMPS = {
  file: CLOCK,
  find: "agreedMs + CLOCK_SKEW_TOLERATED_MS;",
  replace: "agreedMs + CLOCK_AHEAD_MAX_MS;",
};

const BUGS: readonly Mutation[] = [
  {
    name: "an expired receipt leaves no horizon",
    rule: "A dated receipt never goes without raising the horizon",
    schedule: "copy-after-receipt",
    file: LEDGER,
    find: "raiseHorizon(dated, issuedMs);",
    replace: "",
  },
  {
    name: "a write from a clock that is ahead counts as undated",
    rule: "A dated receipt never goes without raising the horizon",
    schedule: "copy-from-fast-clock",
    file: LEDGER,
    find: "if (issuedMs > this.#presentMs + ISSUED_FAR_AHEAD_MS) return false;",
    replace: "return false;",
  },
  {
    name: "a swept ledger has no horizon",
    rule: "The horizon never goes",
    schedule: "copy-after-sweep",
    ...ASSUMED,
    replace: "if (ballotOf(base) === 0) ledger.assumeHorizon(time.startMs - args.graceMs);",
  },
  {
    name: "a reaped key has no horizon",
    rule: "The horizon never goes",
    schedule: "copy-after-reap",
    ...ASSUMED,
    replace: "ledger.assumeHorizon(ballotOf(base) > 0 ? time.startMs : 0);",
  },
  {
    name: "a TTL starts when its write arrives",
    rule: "A TTL starts when its write is applied",
    schedule: "ttl-waits",
    file: REGISTER,
    find: "withTtlStarted(write, this.#time.startMs);",
    replace: "write.change;",
  },
  {
    name: "a write that is passed on loses its TTL's length",
    rule: "A TTL starts when its write is applied",
    schedule: "ttl-waits",
    file: "src/replication/atomic/forward-message.ts",
    find: "ttlMs: appended(count, 0),",
    replace: "ttlMs: { write: () => 0, read: () => 0 },",
  },
  {
    name: "atomic values end by the upper median",
    rule: "Values end by the lower median, and start at the upper",
    schedule: "atomic-beside-dead-peer",
    file: REGISTER,
    find: "isLive(this.value, this.#time.passedMs)",
    replace: "isLive(this.value, this.#time.startMs)",
  },
  {
    name: "atomic TTLs start at the lower median",
    rule: "Values end by the lower median, and start at the upper",
    schedule: "atomic-beside-dead-peer",
    file: REGISTER,
    find: "withTtlStarted(write, this.#time.startMs);",
    replace: "withTtlStarted(write, this.#time.passedMs);",
  },
  {
    name: "plain values end by the node's own clock",
    rule: "Values end by the lower median, and start at the upper",
    schedule: "plain-beside-dead-peer",
    file: CLOCK,
    find: "this.#guard?.agreed().passedMs ?? this.#readWallMs()",
    replace: "this.#readWallMs()",
  },
  {
    name: "plain TTLs start at the lower median",
    rule: "Values end by the lower median, and start at the upper",
    schedule: "plain-beside-dead-peer",
    file: CLOCK,
    find: "this.#guard?.agreed().startMs",
    replace: "this.#guard?.agreed().passedMs",
  },
  {
    name: "an add counts in the window of the lower median",
    rule: "Values end by the lower median, and start at the upper",
    schedule: "counter-beside-dead-peer",
    file: "src/core/records/counter-time.ts",
    find: "? startMs : counterMs;",
    replace: "? counterMs : counterMs;",
  },
  {
    name: "a clock is trusted until two peers refute it",
    rule: "Values end by the lower median, and start at the upper",
    schedule: "atomic-beside-dead-peer",
    file: HEARD,
    find: "if (this.#samples.size === 0) return null;",
    replace:
      "if (this.#samples.size === 0) return null; if (this.#samples.size === 1) return { passedMs: ownWallMs, startMs: ownWallMs };",
  },
  {
    name: "an atomic key is written without a sample",
    rule: "An atomic write needs a peer's clock",
    schedule: "atomic-without-sample",
    file: "src/cluster/time/time-source.ts",
    find: "isQuorumLocal && isAlone ? clocks.agreed() : null",
    replace: "clocks.agreed()",
  },
  {
    name: "stamps move the time of atomic keys",
    rule: "Stamps do not move the time, or by at most 5 s",
    schedule: "atomic-future-stamp",
    file: "src/node/node-replication.ts",
    find: "time: cluster.time,",
    replace:
      "time: { now: () => ({ passedMs: clock.nowForExpiryMs(), startMs: clock.nowForStartMs() }) },",
    also: [FAR_STAMPS],
  },
  {
    name: "stamps move the time of plain keys by a minute",
    rule: "Stamps do not move the time, or by at most 5 s",
    schedule: "plain-future-stamp",
    ...FAR_STAMPS,
  },
  {
    name: "a get whose votes differ waits for a slow owner",
    rule: "A past stall lengthens no wait",
    schedule: "disputed-get",
    file: "src/replication/atomic/round.ts",
    find: "Math.min(patienceMs, ATOMIC_DISPUTE_MAX_MS)",
    replace: "patienceMs",
  },
  {
    name: "a past stall lengthens the waits of atomic keys",
    rule: "A past stall lengthens no wait",
    schedule: "past-stall",
    file: "src/replication/routing/single-times.ts",
    find: "Math.max(10 * client.latencyMs(node, 10), FALLBACK_AFTER_MIN_MS)",
    replace: "Infinity",
  },
];

export const TIME_MUTATIONS: readonly Mutation[] = BUGS.map((bug) => ({
  ...bug,
  name: `time: ${bug.name}`,
  profile: "atomic",
}));
