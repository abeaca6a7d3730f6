/** Each rule of freeing expired values, left out once. */
import type { Mutation } from "./mutation.ts";

const FREED = "src/core/records/freed.ts";
const WORKER = "src/replication/reaping/expired-values.ts";
const TOMBSTONE = { file: FREED, find: "dot: freedDot(one.dot) }" };

const BUGS: readonly Mutation[] = [
  {
    name: "the tombstone has the stamp of the expiry",
    rule: "No concurrent write is hidden",
    schedule: "freed-beside-newer",
    ...TOMBSTONE,
    replace: "dot: freedDot(one.dot), stamp: one.expiresAtMs * 1000 }",
  },
  {
    name: "the value leaves no tombstone",
    rule: "No older value comes back",
    schedule: "freed-beside-older",
    file: WORKER,
    find: "freed(own.record)",
    replace: "{ context: own.record.context, siblings: [] }",
  },
  {
    name: "the tombstone keeps the value's dot",
    rule: "Replicas converge",
    schedule: "freed-at-one-owner",
    ...TOMBSTONE,
    replace: "dot: one.dot }",
  },
  {
    name: "a clock that has just jumped counts",
    rule: "Every owner's clock agrees, without its jumps",
    schedule: "freeing-by-wrong-clocks",
    file: WORKER,
    find: "r.clock.nowForReapingMs()",
    replace: "r.clock.nowForExpiryMs()",
  },
  {
    name: "the first owner decides alone",
    rule: "Every owner's clock agrees, without its jumps",
    schedule: "freeing-by-wrong-clocks",
    file: WORKER,
    find: "if (responses?.[at] !== true) agreed.delete(row);",
    replace: "void row;",
  },
  {
    name: "a value is freed as soon as it has expired",
    rule: "A value is kept for a while",
    profile: "expiry",
    file: FREED,
    find: "nowMs, keptMs);",
    replace: "nowMs, 0);",
    seed: 2,
  },
];

export const FREEING_MUTATIONS = BUGS.map((bug) => ({ ...bug, name: `freeing: ${bug.name}` }));
