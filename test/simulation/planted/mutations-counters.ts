/** Each rule of counters (docs/internals/counters.md), left out once. */
import type { Mutation } from "./mutation.ts";

const COUNTER = "src/core/records/counter.ts";

const BUGS: readonly Mutation[] = [
  {
    name: "a new epoch continues the total of the old one",
    rule: "A share belongs to one epoch",
    seed: 25,
    file: COUNTER,
    find: "const own = siblingIn(local, dot);",
    replace: `const own = local.siblings.findLast((one) => one.dot.actor === dot.actor);
      if (own !== undefined) dot = { ...own.dot, counter: own.dot.counter + 1 };`,
  },
  {
    name: "a share carries its total into the next window",
    rule: "A share belongs to one window",
    seed: 7,
    file: COUNTER,
    find: "BigInt(continued?.metadata ?? 0)",
    replace: "BigInt(own?.metadata ?? 0)",
  },
  {
    name: "an add keeps the shares of ended windows",
    rule: "A share belongs to one window",
    seed: 8,
    file: COUNTER,
    find: "let context = expiredDots(local, nowMs);",
    replace: "let context = [];",
  },
  {
    name: "a delete replaces the shares and writes no reversals",
    rule: "A delete reads, and reverses what it sees",
    schedule: "add-after-missed-delete",
    file: COUNTER,
    find: "return mergeRecords(whole, { context: reversals.map(({ dot }) => dot), siblings: reversals });",
    replace: "return { ...whole, siblings: [] };",
    also: [
      {
        file: "src/replication/counters/counter-requests.ts",
        find: "record.siblings.filter(isReversal)",
        replace: "[...seen.siblings]",
      },
    ],
  },
  {
    name: "a delete reverses what one owner holds",
    rule: "A delete reads, and reverses what it sees",
    schedule: "delete-after-missed-add",
    file: "src/replication/counters/counter-requests.ts",
    find: "const deadlineMs = r.env.clock.monotonicMs() + request.timeoutMs;",
    replace: `const deadlineMs = r.env.clock.monotonicMs() + request.timeoutMs;
      const whole = reader;
      reader = { get: (asked, wants) => whole.get({ ...asked, consistency: { level: "one" } }, wants) };`,
  },
];

export const COUNTER_MUTATIONS: readonly Mutation[] = BUGS.map((bug) => ({
  ...bug,
  name: `counters: ${bug.name}`,
  profile: "atomic",
}));
