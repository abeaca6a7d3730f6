/**
 * A write that is alone on its key and needs one round, under a held term or folded. It travels in a convoy, casts the
 * votes of rules 5 and 14 of docs/internals/atomic.md, and counts to two.
 *
 * A rider can only win. After anything unusual it hands its round to a KeyProposer, which continues where it stands.
 */
import { promiseOf, TERM_STEPS, termOf } from "../../core/atomic/columns.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { HEAVY_RECORD_BYTES } from "../../core/base/limits.ts";
import { NO_POSITION } from "../../core/collections/roster.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import type { AgreedTime } from "../../core/records/clock.ts";
import { encodeBody, encodeHead } from "../../core/records/record-codec.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Waiting } from "../replica/deadlines.ts";
import type { Route } from "../routing/route.ts";
import type { ConvoyRow, Exception } from "./convoy-message.ts";
import type { Convoys, Passenger } from "./convoys.ts";
import { refusingPromise } from "./folded-message.ts";
import { castPromise, FOLD_OWNERS, type OwnPromise } from "./folded-write.ts";
import type { Job } from "./job.ts";
import type { Unfinished } from "./proposer.ts";
import type { Reply, ReplyListener, RoundDeps, Sent } from "./round.ts";
import type { Terms } from "./terms.ts";
import { type CastVote, castVote, nextTerm, ownRow, type Proposal, type Vote } from "./vote.ts";
import { encodeVoteMessage, VOTE } from "./vote-message.ts";
import { acceptsWrite, type Footing, Write } from "./write.ts";

export interface RiderHost {
  readonly terms: Terms;
  /** The key's rider has ended. `unfinished` is its round, unless that is won or the job has been aborted. */
  left(key: Key, unfinished?: Unfinished): void;
}

const TWO_OF_THREE: AckCounts = { primary: 2, fallback: 0, of: FOLD_OWNERS };
/** A rider is handed over after this share of its job's time, if its peers are not overdue before. */
const TIME_SHARE = 0.25;

interface Written {
  readonly write: Write;
  readonly proposal: Proposal;
}

export class Rider implements Passenger, Waiting {
  position = NO_POSITION;
  /** When it is handed over. That costs only processor time. */
  dueMs = 0;
  readonly job: Job;
  readonly route: Route;
  readonly startedMs: number;
  readonly #r: RoundDeps;
  readonly #host: RiderHost;
  readonly #convoys: Convoys;
  /** Those that this node knew of the owners. Only votes that name the same are counted here. */
  readonly #generations: readonly number[];
  #promise: OwnPromise | undefined;
  #written: Written | undefined;
  #ownVote: CastVote | undefined;
  #yes = 0;
  #state: "riding" | "won" | "left" = "riding";
  #sentMs: number | null = null;
  #onLeave: (() => void) | null = null;
  readonly #replies: [NodeId, Reply][] = [];
  /** That of the round which has taken over. */
  #listener: ReplyListener | null = null;

  /** REQUIRES: `mayFold` holds, and the key has no other round at this node. */
  constructor(r: RoundDeps, host: RiderHost, convoys: Convoys, job: Job, route: Route) {
    this.#r = r;
    this.#host = host;
    this.#convoys = convoys;
    this.job = job;
    this.route = route;
    this.#generations = r.actors.generationsOf(route.owners.all);
    this.startedMs = r.env.clock.monotonicMs();
    this.#allowOneStep(this.startedMs);
    // Jobs that arrive together on the key then share a proposer's round.
    void Promise.resolve().then(() => this.#ifUsual(() => this.#start()));
  }

  #start(): void {
    const r = this.#r;
    const { terms } = this.#host;
    const { key } = this.job.request;
    const row = ownRow(r, key);
    const time = r.time.now(this.route.owners.all);
    const ballot = terms.nextBallot(key, row);
    if (time === null) this.handOver();
    else if (ballot !== null) this.#write({ base: row, ballot }, time);
    else if (!terms.suitsFold(key, this.route, row)) this.handOver();
    else this.#promiseHere(nextTerm(r, this.route, row, time));
  }

  /** Step 1 of a folded write. */
  #promiseHere(term: number): void {
    const { key } = this.job.request;
    this.#host.terms.lost(key, false);
    const promise = castPromise(this.#r, key, this.route, term);
    if (promise === null) this.handOver();
    else {
      this.#promise = promise;
      this.#whenDurable(promise.sequence, () => this.#fold(promise));
    }
  }

  /** Step 2 of a folded write. */
  #fold({ term, vote }: OwnPromise): void {
    const r = this.#r;
    const time = r.time.now(this.route.owners.all);
    const isOvertaken = promiseOf(ownRow(r, this.job.request.key)) > term;
    this.#allowOneStep(r.env.clock.monotonicMs());
    if (time === null || isOvertaken) this.handOver();
    else this.#write({ base: vote.record, ballot: term * TERM_STEPS, premise: vote }, time);
  }

  #write(footing: Footing, time: AgreedTime): void {
    const write = new Write(this.#r, [this.job], footing, time);
    const { record, premise } = write;
    const head = encodeHead(record);
    this.#written = { write, proposal: { record, head } };
    const bytes = record.siblings.reduce((sum, { valueBytes }) => sum + valueBytes, head.length);
    if (bytes > HEAVY_RECORD_BYTES) this.handOver();
    else if (premise === undefined) this.#voteHere(this.#written);
    if (this.#state !== "riding") return;
    const { key } = this.job.request;
    const row: ConvoyRow = {
      key,
      head,
      body: encodeBody(record),
      baseBallot: premise?.ballot ?? null,
    };
    this.#convoys.add(this, row);
  }

  #voteHere({ write, proposal }: Written): void {
    this.#ownVote = castVote(this.#r, this.job.request.key, this.route, proposal);
    const { vote, sequence } = this.#ownVote;
    if (vote.counts && acceptsWrite(vote, write.ballot))
      this.#whenDurable(sequence, () => this.#count(write));
    else this.handOver();
  }

  depart(nowMs: number, onLeave: () => void): boolean {
    this.#ifUsual(() => {
      this.#sentMs = nowMs;
      this.#onLeave = onLeave;
    });
    return this.#sentMs !== null;
  }

  replied(node: NodeId, exception: Exception | undefined): void {
    const written = this.#written as Written;
    if (this.#state === "won") {
      if (exception === "skipped" || refusingPromise(exception) !== null)
        this.#repeat(node, written);
      return;
    }
    const reply = exception ?? this.#yesTo(written.write);
    this.#replies.push([node, reply]);
    this.#listener?.(node, reply);
    if (exception !== undefined) this.handOver();
    // Step 4 of a folded write.
    if (this.#ownVote === undefined) this.#ifUsual(() => this.#voteHere(written));
    this.#ifUsual(() => this.#count(written.write));
  }

  /** The vote that a response stands for by not naming the row. */
  #yesTo({ ballot }: Write): Vote {
    const promise = termOf(ballot);
    const generations = this.#generations;
    return { before: promise, ballot, promise, counts: true, generations, record: null };
  }

  #count(write: Write): void {
    if (++this.#yes < TWO_OF_THREE.primary) return;
    this.#host.terms.won(this.job.request.key, write.ballot);
    this.#leave("won");
    write.won(TWO_OF_THREE);
  }

  /** The round is won without this peer, which would otherwise lack the write until anti-entropy. */
  #repeat(node: NodeId, { proposal }: Written): void {
    const { channel, env } = this.#r;
    const timeoutMs = this.job.dueMs - env.clock.monotonicMs();
    if (timeoutMs <= 0) return;
    const fields = encodeVoteMessage(
      this.route.layout.version,
      this.job.request.key,
      proposal,
      null,
    );
    channel.send(node, VOTE, fields, { timeoutMs, queue: "batch" }).catch(() => undefined);
  }

  #whenDurable(sequence: number, step: () => void): void {
    this.#r.store.whenDurable(sequence).then(
      () => this.#ifUsual(step),
      () => this.handOver(),
    );
  }

  /** Every step runs through this, so none runs late, or after anything that the round rests on has changed. */
  #ifUsual(step: () => void): void {
    if (this.#state !== "riding") return;
    const { actors, env, may, membership } = this.#r;
    const nowMs = env.clock.monotonicMs();
    const isInTime = nowMs < this.dueMs && this.job.isLive(nowMs);
    const mayVote = may.showRows && !membership.refusesWrites();
    const hasSameOwners =
      membership.layout() === this.route.layout &&
      actors.generationsOf(this.route.owners.all) === this.#generations;
    try {
      if (isInTime && mayVote && hasSameOwners) step();
      else this.handOver();
    } catch (error) {
      if (error instanceof DiskFullError) this.handOver();
      else this.#abort(error);
    }
  }

  #allowOneStep(nowMs: number): void {
    const { deadlines, peerTimes, self } = this.#r;
    let overdueMs = 0;
    for (const owner of this.route.owners.all)
      if (owner !== self) overdueMs = Math.max(overdueMs, peerTimes.overdueMs(owner));
    this.dueMs = nowMs + Math.min(overdueMs, TIME_SHARE * (this.job.dueMs - nowMs));
    deadlines.add(this);
  }

  tick(): void {
    this.handOver();
  }

  handOver(): void {
    if (this.#state !== "riding") return;
    const { job, route } = this;
    const [promise, write, atMs] = [this.#promise, this.#written?.write, this.#sentMs];
    const listen: Sent["listen"] = (listener) => {
      this.#listener = listener;
      for (const [node, reply] of this.#replies) listener(node, reply);
    };
    const sent = atMs === null ? undefined : { atMs, listen };
    this.#leave("left", { job, route, promise, write, ownVote: this.#ownVote, sent });
  }

  /** For a bug, or a failure of the disk. */
  #abort(error: unknown): void {
    this.#host.terms.lost(this.job.request.key, false);
    if (this.#state === "riding") this.#leave("left");
    this.job.abort(error);
  }

  #leave(state: "won" | "left", unfinished?: Unfinished): void {
    this.#state = state;
    this.#r.deadlines.delete(this);
    this.#host.left(this.job.request.key, unfinished);
    this.#onLeave?.();
  }
}
