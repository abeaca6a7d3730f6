/** Each condition of a folded write (rule 14 of docs/internals/atomic.md), left out once. */
import type { Mutation } from "./mutation.ts";

const FOLDED = "src/replication/atomic/folded-write.ts";
const ROUND = "src/replication/atomic/round.ts";
const PEER_RULE = "A peer accepts only what a prepare round would have allowed";
const PROPOSER_RULE = "The proposer and one peer are the majority of a prepare round";

const BUGS: readonly Mutation[] = [
  {
    name: "a peer accepts in spite of a rival's promise",
    rule: PEER_RULE,
    schedule: "folds-of-one-term",
    file: FOLDED,
    find: "if (shown.promise > termOf(premise.ballot)) return false;",
    replace: "",
  },
  {
    name: "a peer accepts in spite of a newer ballot",
    rule: PEER_RULE,
    schedule: "fold-after-missed-write",
    file: FOLDED,
    find: "if (shown.ballot > premise.ballot) return false;",
    replace: "",
  },
  {
    name: "a peer accepts a term below its reap horizon",
    rule: PEER_RULE,
    schedule: "fold-after-reap",
    file: FOLDED,
    find: "if (reapedTerm(r, route) >= term) return false;",
    replace: "",
  },
  {
    name: "a peer accepts while it is rebuilding",
    rule: PEER_RULE,
    schedule: "fold-to-rebuilding-owner",
    file: FOLDED,
    find: "if (!shown.counts) return false;",
    replace: "",
  },
  {
    name: "a peer accepts the promise of a lost database",
    rule: PEER_RULE,
    schedule: "fold-outlives-database",
    file: FOLDED,
    find: "own >= known",
    replace: "true",
  },
  {
    name: "a rebuilding owner proposes",
    rule: PROPOSER_RULE,
    schedule: "fold-while-rebuilding",
    file: FOLDED,
    find: "if (!vote.counts) return null;",
    replace: "",
  },
  {
    name: "the write leaves before the proposer's promise is durable",
    rule: PROPOSER_RULE,
    schedule: "fold-outlives-commit-alone",
    file: FOLDED,
    find: "(await r.deadlines.until(dueMs, durableVote(r, promise))) !== LATE",
    replace: "true",
  },
  {
    name: "two of five owners count as a majority",
    rule: PROPOSER_RULE,
    schedule: "fold-among-five",
    file: FOLDED,
    find: "export const FOLD_OWNERS = 3;",
    replace: "export const FOLD_OWNERS = 5;",
  },
  {
    name: "the proposer stores the write before a peer has accepted",
    rule: PROPOSER_RULE,
    schedule: "fold-after-missed-write-alone",
    file: ROUND,
    find: "this.#fold === null && all.includes(self)",
    replace: "all.includes(self)",
  },
  {
    name: "a lost response counts as a refusal",
    rule: "A write has failed for certain only if both peers have refused it",
    schedule: "fold-unheard",
    file: ROUND,
    find: 'error instanceof PeerError && error.outcome !== "timeout"',
    replace: "true",
  },
];

export const FOLDED_MUTATIONS: readonly Mutation[] = BUGS.map((bug) => ({
  ...bug,
  name: `folded write: ${bug.name}`,
  profile: "atomic",
}));
