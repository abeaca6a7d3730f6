/** Each rule of atomic keys (docs/internals/atomic.md), left out once. */
import type { Mutation } from "./mutation.ts";

const LEDGER = "src/core/atomic/ledger.ts";
const PROPOSER = "src/replication/atomic/proposer.ts";
const READ = "src/replication/atomic/read.ts";
const TALLY = "src/replication/atomic/vote-tally.ts";
const VOTE = "src/replication/atomic/vote.ts";

const ONE_SET = {
  file: TALLY,
  find: "for (const set of writes) if (!this.#isMajority(set, isYes)) return false;",
};
const WITHDRAWN = { file: TALLY, find: "for (const gone of superseded) this.fail(gone);" };
/** Tells the tally whether its round is a get. */
const MARK_GETS = {
  file: "src/replication/atomic/round.ts",
  find: "this.#startedMs = r.env.clock.monotonicMs();",
  replace:
    "this.#startedMs = r.env.clock.monotonicMs(); this.#tally.isGet = question.proposal === null;",
};
const BEFORE_ROUND = "const sent = ballotOf(record);";
const DECIDE_EARLY = "batch[i].decide(result, { primary: 1, fallback: 0, of: 1 })";

const BUGS: readonly Mutation[] = [
  {
    name: "a rebuilding owner copies rows without their promises",
    schedule: "promise-rebuilt",
    file: "src/replication/transfer/take-rows.ts",
    find: "r.replica.merge(key, record, head);",
    replace: `r.replica.merge(key, {
      context: record.context.slice(0, 2),
      siblings: record.siblings.slice(0, 2),
    });`,
    also: [
      {
        file: "src/replication/recovery/recovery-scan.ts",
        find: "if (mergeRecords(local, head) === local) {",
        replace: "if (local.siblings.length > 0) {",
      },
    ],
  },
  {
    name: "a write needs only the owners that serve reads",
    ...ONE_SET,
    replace: `if (this.isGet) ${ONE_SET.find}`,
    also: [MARK_GETS],
    schedule: "write-during-round",
  },
  {
    name: "a rebuilding owner counts in rounds",
    seed: 270,
    file: TALLY,
    find: "isYes(voter) && voter.vote?.counts !== false",
    replace: "isYes(voter)",
  },
  {
    name: "a write counts the vote of a lost database",
    schedule: "late-vote",
    ...WITHDRAWN,
    replace: `if (this.isGet) ${WITHDRAWN.find}`,
    also: [MARK_GETS],
  },
  {
    name: "a term is promised twice",
    schedule: "same-term",
    file: PROPOSER,
    find: "({ before }) => (before < term ? term : null)",
    replace: "({ before, ballot }) => (before <= term && ballot < term * TERM_STEPS ? term : null)",
  },
  {
    name: "a term may lie below the reap horizon",
    schedule: "slow-clock-after-reap",
    file: VOTE,
    find: "if (horizon < STAMP_MAX) return termOf(horizon);",
    replace: "return 0;",
  },
  {
    name: "a write ignores higher promises",
    schedule: "promise-kept",
    file: PROPOSER,
    find: "vote.ballot === sent && vote.promise === termOf(sent)",
    replace: "vote.ballot === sent",
  },
  {
    name: "a term outlasts a newer row at its holder",
    seed: 7,
    file: "src/replication/atomic/terms.ts",
    find: "return ballotOf(row) === ballot && promiseOf(row) === termOf(ballot);",
    replace: "return row !== null;",
  },
  {
    name: "a term has no last step",
    schedule: "term-used-up",
    file: PROPOSER,
    find: "ballot % TERM_STEPS === 0 ? null : { base, ballot }",
    replace: "{ base, ballot }",
  },
  {
    name: "a failed condition is answered before the round is won",
    schedule: "deposed-writer",
    file: PROPOSER,
    find: BEFORE_ROUND,
    replace: `${BEFORE_ROUND} results.forEach((result, i) => result.status === "precondition-failed" && ${DECIDE_EARLY});`,
  },
  {
    name: "a batch that changes nothing is answered without a round",
    schedule: "deposed-writer",
    file: PROPOSER,
    find: BEFORE_ROUND,
    replace: `${BEFORE_ROUND} if (sent === ballotOf(base)) results.forEach((result, i) => ${DECIDE_EARLY});`,
  },
  {
    name: "a new term gives the value a new revision",
    seed: 1,
    file: "src/core/atomic/columns.ts",
    find: "valueSibling(ballot, value.stamp, value)",
    replace: "valueSibling(ballot, Math.max(ballot, value.stamp + 1), value)",
  },
  {
    name: "a revision may lie below its ballot",
    schedule: "slow-clock-after-reap",
    file: "src/core/atomic/revision.ts",
    find: "Math.floor(nowMs) * 1000, ballot)",
    replace: "Math.floor(nowMs) * 1000)",
  },
  {
    name: "a retry is applied again",
    seed: 1,
    file: LEDGER,
    find: "last.sequence >= retry.sequence",
    replace: "last.sequence > retry.sequence",
  },
  {
    name: "a failed condition leaves no receipt",
    schedule: "refusal-repeated",
    file: LEDGER,
    find: "const effect = apply();",
    replace: 'const effect = apply(); if (effect.status === "precondition-failed") return effect;',
  },
  {
    name: "a write with an outdated sequence is applied",
    seed: 1,
    file: LEDGER,
    find: "last.sequence >= retry.sequence",
    replace: "last.sequence === retry.sequence",
  },
  {
    name: "an evicted receipt leaves no horizon",
    seed: 5,
    file: LEDGER,
    find: "if (issuedMs !== null && isBehindHorizon(dated, issuedMs)) return this.#dropped();",
    replace: "",
  },
  {
    name: "a write that a lost round may have applied is refused for certain",
    schedule: "evicted-unheard",
    file: "src/replication/atomic/job.ts",
    find: "if (this.#mayHaveEffect && lacksReceipt(result)) this.giveUp();",
    replace: "if (false) this.giveUp();",
  },
  {
    name: "a get reports an expiry without writing it",
    schedule: "expiry-on-two-clocks",
    file: READ,
    find: "if (mayHaveExpired(r, route, value)) return;",
    replace: "if (mayHaveExpired(r, route, value)) return job.decide(NEVER_WRITTEN, round.acks);",
  },
  {
    name: "a get takes the highest of different ballots",
    schedule: "half-written",
    file: READ,
    find: "return promise === termOf(ballot) ? ballot : null;",
    replace: "return promise === termOf(ballot) ? 0 : null;",
    also: [
      {
        file: READ,
        find: "round.votes as [Vote];",
        replace: "round.votes.toSorted((a, b) => b.ballot - a.ballot);",
      },
    ],
  },
  {
    name: "a get ignores higher promises",
    schedule: "lost-ballot",
    file: READ,
    find: "return promise === termOf(ballot) ? ballot : null;",
    replace: "return ballot;",
  },
  {
    name: "a get needs only the owners that serve reads",
    schedule: "get-during-round",
    ...ONE_SET,
    replace: `if (!this.isGet) ${ONE_SET.find}`,
    also: [MARK_GETS],
  },
  {
    name: "a get counts the vote of a lost database",
    schedule: "late-vote-of-get",
    ...WITHDRAWN,
    replace: `if (!this.isGet) ${WITHDRAWN.find}`,
    also: [MARK_GETS],
  },
  {
    name: "a restored row is merged whatever the reap horizons",
    schedule: "restore-after-reap",
    file: "src/core/atomic/restored.ts",
    find: "newest === 0 && reports.some((owner) => mayHaveReaped(owner, ballot))",
    replace: "false",
  },
];

export const ATOMIC_MUTATIONS: readonly Mutation[] = BUGS.map((bug) => ({
  ...bug,
  name: `atomic: ${bug.name}`,
  profile: "atomic",
}));
