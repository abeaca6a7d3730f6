/** Bugs that each break one rule of docs/internals/rebalance.md for the steps of a round or for the voters. */
import type { Mutation } from "./mutation.ts";

export const RING_MUTATIONS: readonly Mutation[] = [
  {
    name: "ring: reads switch before any node has copied",
    schedule: "stayer-lacks",
    file: "src/core/rebalance/next-step.ts",
    find: "const lacking = facts.filter(({ copied }) => copied !== round.id);",
    replace: "const lacking = [];",
  },
  {
    name: "ring: reads switch when only the new owners have copied",
    schedule: "stayer-lacks",
    file: "src/core/rebalance/next-step.ts",
    find: "const lacking = facts.filter(({ copied }) => copied !== round.id);",
    replace:
      "const lacking = facts.filter(({ owner, copied }) => copied !== round.id && !present.includes(owner));",
  },
  {
    name: "ring: a round ends before the current owners know that reads have switched",
    schedule: "one-set-only",
    file: "src/core/rebalance/next-step.ts",
    find: "if (present.length - late.length < blockOf(present.length))",
    replace: "if (false)",
  },
  {
    name: "ring: a round ends while the next owners are rebuilding",
    schedule: "loss-after-switch",
    file: "src/core/rebalance/next-step.ts",
    find: "return copied !== round.id || version < moved;",
    replace: "return version < moved;",
  },
  {
    name: "ring: a round is aborted after reads have switched",
    schedule: "late-abort",
    file: "src/core/rebalance/round-steps.ts",
    find: 'const isCopying = before.round?.phase === "copying";',
    replace: "const isCopying = before.round !== null;",
    also: [
      {
        file: "src/core/layout/change-checks.ts",
        find: "if (!isRight) return",
        replace: "if (!isRight && !hasEnded) return",
      },
    ],
  },
  {
    name: "ring: a round waits for a dead new owner",
    schedule: "newcomer-dies",
    file: "src/core/rebalance/next-step.ts",
    find: "isHopeless ||= away.some(({ owner }) => !present.includes(owner));",
    replace: "",
  },
  {
    name: "ring: a round waits for next owners that have no majority",
    schedule: "stayer-dies",
    file: "src/core/rebalance/next-step.ts",
    find: "isHopeless ||= next.length - away.length < majorityOf(next.length);",
    replace: "",
  },
  {
    name: "ring: a round waits for a silent new owner that writes need",
    schedule: "deaf-newcomer",
    file: "src/core/rebalance/next-step.ts",
    find: "isHopeless ||= lacksQuorum && down.some(({ owner }) => !present.includes(owner));",
    replace: "",
  },
  {
    name: "ring: heartbeats keep an unreachable new owner in its round",
    schedule: "deaf-newcomer",
    file: "src/cluster/rebalance/monitor.ts",
    find: "return this.#isAlive(node) && this.#parts.reachability.problem(node) === null;",
    replace: "return this.#isAlive(node);",
  },
  {
    // A round replaces all owners at once, so there is no guard to remove. This bug replaces the live ones first.
    name: "ring: a dead owner leaves after the live ones",
    schedule: "dead-owner",
    file: "src/core/rebalance/next-step.ts",
    find: "eachInSteps(wanted, (next, partition) => {",
    replace:
      "eachInSteps(wanted, (target, partition) => {\nconst going = present[partition].filter((owner) => !target.includes(owner));\nconst dead = going.filter((owner) => !factsOf(owner).isUp);\nconst next = dead.length < going.length ? [...dead, ...target.slice(dead.length)] : target;",
  },
  {
    name: "ring: a leaving node is removed while it holds rows",
    schedule: "only-copy",
    file: "src/core/rebalance/next-step.ts",
    find: "emptyUnder === current.version ||",
    replace: "true ||",
  },
  {
    name: "ring: a leaving node is removed because it was empty under an older layout",
    schedule: "leaver-behind",
    file: "src/core/rebalance/next-step.ts",
    find: "emptyUnder === current.version ||",
    replace: "emptyUnder > 0 ||",
  },
  {
    name: "ring: voters change only with a round",
    schedule: "voter-leaves",
    file: "src/core/rebalance/next-step.ts",
    find: " ?? newVoters(input)",
    replace: "",
  },
  {
    name: "ring: a recovering node becomes a voter",
    schedule: "successor-recovers",
    file: "src/core/rebalance/next-step.ts",
    find: "return isUp && mayVote;",
    replace: "return isUp;",
  },
  {
    name: "ring: a voter votes after losing its promises",
    schedule: "forgotten-vote",
    file: "src/cluster/layout/acceptor.ts",
    find: "const current = this.#layouts.current();",
    replace: "const current = this.#layouts.known();",
    also: [
      {
        file: "src/cluster/layout/acceptor.ts",
        find: "if (this.#layouts.abstainsThrough >= version)",
        replace: "if (false)",
      },
      {
        file: "src/cluster/layout/acceptor.ts",
        find: "if (!this.#mayVote())",
        replace: "if (!this.#mayVote() && !this.#layouts.recovering)",
      },
    ],
  },
  {
    name: "ring: no node finishes a layout that was accepted but not decided",
    schedule: "orphaned-vote",
    file: "src/cluster/layout/version-finisher.ts",
    find: "Math.max(layouts.frozenForMs(), acceptor.undecidedForMs())",
    replace: "layouts.frozenForMs()",
  },
  {
    name: "ring: a node uses a layout before it is durable",
    schedule: "two-behind",
    file: "src/cluster/layout/layout-store.ts",
    find: "this.#meta.set(DOCUMENT, next.encoded);",
    replace:
      "if (next.document.change === null) this.#meta.set(DOCUMENT, next.encoded);\nelse this.#env.clock.after(500, () => this.#meta.set(DOCUMENT, next.encoded));",
  },
];
