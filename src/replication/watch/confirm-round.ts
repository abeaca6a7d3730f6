/** One round of a confirmed read: asks every owner for its row (rules 5 and 6 of docs/internals/watch.md). */
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { DIGEST_INLINE_BYTES, LARGE_VALUE_BYTES } from "../../core/base/limits.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import { covers } from "../../core/records/context.ts";
import { equalRecords, isLive } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { ownRow, showRow } from "../atomic/vote.ts";
import { mergeResponses } from "../get/merge-responses.ts";
import { askOrError } from "../messages/ask.ts";
import { identityOf } from "../messages/data-messages.ts";
import { AckedActors } from "../replica/acked-actors.ts";
import type { Replication } from "../replica/context.ts";
import { nearestFirst, type Route } from "../routing/route.ts";
import { CONFIRM, type HeldRow } from "./confirm-message.ts";

export interface RoundQuestion {
  readonly key: Key;
  readonly route: Route;
  /** The heads that sources have named. */
  readonly named: readonly CausalRecord[];
  readonly withValue: boolean;
  readonly timeoutMs: number;
}

export interface RoundResult {
  readonly responses: ReadonlyMap<NodeId, HeldRow>;
  /** Their merge. */
  readonly record: CausalRecord | null;
  /** No later quorum read can return less. */
  readonly isHeld: boolean;
}

/** Null if too few owners have responded, or none with what was named. */
type Outcome = RoundResult | null;

export function runConfirmRound(r: Replication, question: RoundQuestion): Promise<Outcome> {
  return new Promise((resolve, reject) => new ConfirmRound(r, question, resolve).ask(reject));
}

/** Rule 20: a round whose responses are already there. Null if they are not enough. */
export function tallyRows(
  r: Replication,
  question: RoundQuestion,
  rows: ReadonlyMap<NodeId, HeldRow>,
): Outcome {
  let result: Outcome = null;
  const round = new ConfirmRound(r, question, (found) => {
    result = found;
  });
  const owners = question.route.owners.all;
  for (const [node, row] of rows) {
    if (owners.includes(node) && row.generations.length === owners.length) round.heard(node, row);
  }
  return result;
}

class ConfirmRound {
  readonly #r: Replication;
  readonly #question: RoundQuestion;
  readonly #responses = new Map<NodeId, HeldRow>();
  readonly #actors: AckedActors;
  /** Owners whose database has been replaced since they responded. */
  readonly #superseded = new Set<NodeId>();
  #open: number;
  #resolve: ((result: Outcome) => void) | null;

  constructor(r: Replication, question: RoundQuestion, resolve: (result: Outcome) => void) {
    const { all } = question.route.owners;
    this.#r = r;
    this.#question = question;
    this.#actors = new AckedActors(all, r.actors.generationsOf(all));
    this.#open = all.length;
    this.#resolve = resolve;
  }

  ask(reject: (error: unknown) => void): void {
    const { key, route, withValue } = this.#question;
    const r = this.#r;
    const known = route.owners.all.includes(r.self) ? ownRow(r, key) : null;
    const owners = nearestFirst(r, route.layout, route.owners.all);
    // The nearest peer sends the values, unless its record is the same as this node's.
    const sender = withValue ? owners.find((node) => node !== r.self) : undefined;
    for (const node of owners) {
      const bodyBytesMax = node === sender ? LARGE_VALUE_BYTES : DIGEST_INLINE_BYTES;
      this.#rowOf(node, known, bodyBytesMax)
        .then((row) => this.heard(node, row))
        .catch(reject);
    }
  }

  async #rowOf(
    node: NodeId,
    known: CausalRecord | null,
    bodyBytesMax: number,
  ): Promise<HeldRow | null> {
    const { key, route, timeoutMs } = this.#question;
    const r = this.#r;
    if (node === r.self) return r.may.showRows ? showRow(r, key, route) : null;
    const question = {
      layoutVersion: route.layout.version,
      key,
      bodyBytesMax,
      known: known && identityOf(known),
      sibling: null,
      knownRecord: known,
      owners: route.owners.all.length,
    };
    const row = await askOrError(r, node, CONFIRM, question, { timeoutMs, queue: "batch" });
    if (!(row instanceof PeerError)) return row;
    if (row.code === "stale_layout") this.#finish(null);
    return null;
  }

  heard(node: NodeId, row: HeldRow | null): void {
    this.#open--;
    if (this.#resolve === null) return;
    if (row !== null) {
      this.#responses.set(node, row);
      // Rule 6: responses count as acks do, by generations.
      for (const gone of this.#actors.heard(node, row.generations)) this.#superseded.add(gone);
    }
    const { reads } = this.#question.route.owners;
    const record = mergeResponses(this.#responses);
    if (this.#isMajority(reads, ({ counts }) => counts) && this.#reachesNamed(record)) {
      this.#finish({ responses: this.#responses, record, isHeld: this.#isHeld(record) });
    } else if (this.#open === 0) this.#finish(null);
  }

  /**
   * Rule 5: a named write may be on its way to a majority, and its source will not name it again. If all owners have
   * responded without it, it is gone, and would return with a new sequence.
   */
  #reachesNamed(record: CausalRecord | null): boolean {
    const { named, route } = this.#question;
    if (this.#responses.size === route.owners.all.length) return true;
    const nowMs = this.#r.clock.nowForExpiryMs();
    return named.every(({ siblings }) =>
      siblings.every((one) => (record ? covers(record.context, one.dot) : !isLive(one, nowMs))),
    );
  }

  /** Rule 6: a majority has that very record. While the shard moves, so has a majority of its next owners. */
  #isHeld(record: CausalRecord | null): boolean {
    if (record === null) return true;
    const holds = (row: HeldRow): boolean =>
      row.record !== null && equalRecords(row.record, record);
    return this.#question.route.owners.writes.every((set) => this.#isMajority(set, holds));
  }

  #isMajority(owners: readonly NodeId[], isYes: (row: HeldRow) => boolean): boolean {
    let yes = 0;
    for (const node of owners) {
      const row = this.#responses.get(node);
      if (row !== undefined && !this.#superseded.has(node) && isYes(row)) yes++;
    }
    return yes >= majorityOf(owners.length);
  }

  #finish(result: Outcome): void {
    this.#resolve?.(result);
    this.#resolve = null;
  }
}
