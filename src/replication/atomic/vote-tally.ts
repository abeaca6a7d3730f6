/** Counts the votes of one round (rule 3 of docs/internals/atomic.md). */
import type { NodeId } from "../../core/base/ids.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import type { ShardOwners } from "../../core/layout/shard-owners.ts";
import { AckedActors } from "../replica/acked-actors.ts";
import type { Vote } from "./vote.ts";

/** What a vote says yes to, or null for no. A round is won by a quorum with the same choice. */
export type Choice = number | null;

interface Voter {
  readonly node: NodeId;
  isPending: boolean;
  /** Null while it is pending, and after it has failed or its vote was withdrawn. */
  vote: Vote | null;
  choice: Choice;
}

export class VoteTally {
  /** An owner has said no, or two have made different choices. */
  isDisputed = false;
  /** The highest promise that any owner had made before. */
  highestPromise = 0;
  readonly #owners: ShardOwners;
  readonly #voters: readonly Voter[];
  readonly #actors: AckedActors;
  /** The first choice that was made. */
  #first: Choice = null;

  /** `generations`: those that this node knows of `owners.all`. */
  constructor(owners: ShardOwners, generations: readonly number[]) {
    this.#owners = owners;
    this.#voters = owners.all.map((node) => ({ node, isPending: true, vote: null, choice: null }));
    this.#actors = new AckedActors(owners.all, generations);
  }

  /** Returns how many votes were withdrawn because their databases are gone, possibly including this one. */
  add(node: NodeId, vote: Vote, choice: Choice): number {
    this.#set(node, vote, choice);
    this.highestPromise = Math.max(this.highestPromise, vote.before);
    this.#first ??= choice;
    if (choice === null || choice !== this.#first) this.isDisputed = true;
    const superseded = this.#actors.heard(node, vote.generations);
    for (const gone of superseded) this.fail(gone);
    return superseded.length;
  }

  fail(node: NodeId): void {
    this.#set(node, null, null);
  }

  /** An owner has said no without showing its row. */
  dispute(promise: number): void {
    this.highestPromise = Math.max(this.highestPromise, promise);
    this.isDisputed = true;
  }

  /** The votes for this choice if they win the round, or else null. */
  winners(choice: number): Vote[] | null {
    if (!this.#isQuorum((voter) => voter.choice === choice)) return null;
    const votes: Vote[] = [];
    for (const voter of this.#voters) {
      if (voter.choice === choice && voter.vote !== null) votes.push(voter.vote);
    }
    return votes;
  }

  /** Whether some choice would win if all these owners that have not responded yet made it. */
  canBeWon(mayRespond: (node: NodeId) => boolean): boolean {
    return this.#voters.some(({ choice }) =>
      this.#isQuorum((voter) =>
        voter.isPending ? mayRespond(voter.node) : choice !== null && voter.choice === choice,
      ),
    );
  }

  get isComplete(): boolean {
    return this.#voters.every(({ isPending }) => !isPending);
  }

  /** The owners that have said yes and count. */
  acks(): AckCounts {
    let primary = 0;
    for (const { choice, vote } of this.#voters) if (choice !== null && vote?.counts) primary++;
    return { primary, fallback: 0, of: this.#voters.length };
  }

  #isQuorum(isYes: (voter: Voter) => boolean): boolean {
    const { writes, reads } = this.#owners;
    for (const set of writes) if (!this.#isMajority(set, isYes)) return false;
    return this.#isMajority(reads, (voter) => isYes(voter) && voter.vote?.counts !== false);
  }

  #isMajority(set: readonly NodeId[], isYes: (voter: Voter) => boolean): boolean {
    let yes = 0;
    for (const voter of this.#voters) if (set.includes(voter.node) && isYes(voter)) yes++;
    return yes >= majorityOf(set.length);
  }

  #set(node: NodeId, vote: Vote | null, choice: Choice): void {
    for (const voter of this.#voters) {
      if (voter.node !== node) continue;
      voter.isPending = false;
      voter.vote = vote;
      voter.choice = choice;
    }
  }
}
