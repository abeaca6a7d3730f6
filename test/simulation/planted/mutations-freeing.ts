/** Each rule of freeing expired values, left out once. */
import type { Mutation } from "./mutation.ts";

const FREED = "src/core/records/freed.ts";
const WORKER = "src/replication/reaping/expired-values.ts";
const TOMBSTONE = { file: FREED, find: "dot: freedDot(one.dot) }" };

const BUGS: readonly Mutation[] = [
  {
    name: "the tombstone has the stamp of the expiry",
    schedule: "freed-beside-newer",
    ...TOMBSTONE,
    replace: "dot: freedDot(one.dot), stamp: one.expiresAtMs * 1000 }",
  },
  {
    name: "the value leaves no tombstone",
    schedule: "freed-beside-older",
    file: WORKER,
    find: "freed(own.record)",
    replace: "{ context: own.record.context, siblings: [] }",
  },
  {
    name: "the tombstone keeps the value's dot",
    schedule: "freed-at-one-owner",
    ...TOMBSTONE,
    replace: "dot: one.dot }",
  },
  {
    name: "a clock that has just jumped counts",
    schedule: "freeing-by-wrong-clocks",
    file: WORKER,
    find: "r.clock.nowForReapingMs()",
    replace: "r.clock.nowForExpiryMs()",
  },
  {
    name: "the first owner decides alone",
    schedule: "freeing-by-wrong-clocks",
    file: WORKER,
    find: "if (responses?.[at] !== true) agreed.delete(row);",
    replace: "void row;",
  },
  {
    name: "a value is freed as soon as it has expired",
    profile: "expiry",
    file: FREED,
    find: "nowMs, keptMs);",
    replace: "nowMs, 0);",
  },
];

export const FREEING_MUTATIONS = BUGS.map((bug) => ({ ...bug, name: `freeing: ${bug.name}` }));
