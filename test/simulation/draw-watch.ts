/**
 * Small worlds with watchers. They have the clusters and faults of draw-kinds.ts. In two of three the clients use plain
 * keys instead.
 */
import { CHANGES_RING_KEYS } from "../../src/core/base/limits.ts";
import { WATCH_LIMITS } from "../../src/replication/watch/hub-parts.ts";
import { drawKinds } from "./draw-kinds.ts";
import type { SimOptions, WatchOptions } from "./options.ts";
import { type SeededRandom, streamOf } from "./seeded-random.ts";

export function drawWatch(seed: number): SimOptions {
  const random = streamOf(seed, "options of watch");
  const { kinds, ...shaped } = withFewerNodes(drawKinds(seed), random);
  const drawn =
    kinds !== undefined && random.chance(0.35)
      ? { ...shaped, kinds: { ...kinds, operations: random.integer(15, 30) } }
      : withPlainKeys(shaped, random);
  return withReaders(drawn, random);
}

export function withReaders(drawn: SimOptions, random: SeededRandom): SimOptions {
  // Healing reads no key, so only a scrub is sure to find a corrupt row.
  const scrubIntervalMs = drawn.scrubIntervalMs || (drawn.faults.forgetRowMs > 0 ? 10_000 : 0);
  return { ...withLongerGrace(drawn, random), scrubIntervalMs, watch: drawReaders(drawn, random) };
}

/** The idle traffic of a cluster costs more than its watchers, and grows with the square of its size. */
function withFewerNodes(drawn: SimOptions, random: SeededRandom): SimOptions {
  if (drawn.ring !== null || random.chance(0.3)) return drawn;
  const nodes = Math.max(3, drawn.nodes - 1);
  return { ...drawn, nodes, copies: Math.min(drawn.copies, 3) };
}

function withPlainKeys(shaped: SimOptions, random: SeededRandom): SimOptions {
  const { ring, copies, workload } = shaped;
  const policy = { n: Math.min(copies, ring?.founders ?? copies) };
  return {
    ...shaped,
    requestTimeoutMs: Math.min(shaped.requestTimeoutMs, random.integer(400, 900)),
    namespace: random.chance(0.25)
      ? { name: "second", policy, conflict: "siblings", strict: false }
      : null,
    workload: {
      ...workload,
      operations: random.integer(12, 28),
      keys: random.integer(2, 4),
      sessions: false,
      // Gets are rare, because their read repair would do the work of the write-back.
      mix: [10, 10, 6, 2, 0, 0, 1, 2],
      valuesInFiles: ring === null && random.chance(0.08) ? 0.15 : 0,
      expiring: random.pick([0, 0, 0.2, 0.5]),
    },
  };
}

/** An id lives for a third of the grace period. */
function withLongerGrace(drawn: SimOptions, random: SeededRandom): SimOptions {
  const { reaping } = drawn;
  if (reaping === null) return drawn;
  const graceMs = random.integer(2_400, 3_600);
  return { ...drawn, reaping: { ...reaping, graceMs } };
}

function drawReaders(drawn: SimOptions, random: SeededRandom): WatchOptions {
  const { namespace, kinds, reaping } = drawn;
  const namespaces = namespace !== null || (kinds?.atomicKeys && kinds.counterKeys) ? 2 : 1;
  return {
    readers: reaping === null ? random.integer(2, 3) : random.integer(1, 2),
    stayMs: random.pick(reaping === null ? [400, 1_500, 6_000] : [2_000, 6_000]),
    hasToken: random.chance(0.15),
    ringKeys: random.pick([2, 8, CHANGES_RING_KEYS]),
    limits: {
      queueBytes: random.pick([600, 600, 1_500, WATCH_LIMITS.queueBytes]),
      ranges: random.pick([namespaces, WATCH_LIMITS.ranges]),
      pageRows: random.pick([1, 2, WATCH_LIMITS.pageRows]),
      deliveredKeys: random.pick([2, WATCH_LIMITS.deliveredKeys]),
    },
  };
}
