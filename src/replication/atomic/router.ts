/** Decides which node writes a job (rule 10 of docs/internals/atomic.md). Any choice is safe: this is about speed. */
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { isSplit } from "../../core/records/clock.ts";
import { sleep } from "../../env/worker.ts";
import type { Needs } from "../replica/context.ts";
import { otherHomeMember } from "../routing/home-member.ts";
import { nearestFirst, type Route } from "../routing/route.ts";
import { setbackMs } from "./backoff.ts";
import { isPrompt, seemsUp } from "./estimates.ts";
import { Forwarder, HOPS_MAX } from "./forwarder.ts";
import type { Job } from "./job.ts";
import { KeyProposer, type ProposerHost } from "./proposer.ts";
import type { RoundDeps } from "./round.ts";
import { Terms } from "./terms.ts";
import { ownRow } from "./vote.ts";

export type AtomicDeps = RoundDeps & Needs<"clockIsOff" | "localChannel">;

export class Router implements ProposerHost {
  readonly single: AtomicDeps;
  readonly bulk: AtomicDeps;
  readonly terms: Terms;
  /** By key id. */
  readonly #proposers = new Map<string, KeyProposer>();
  readonly #forwarder: Forwarder;

  constructor(single: AtomicDeps, bulk: AtomicDeps) {
    this.single = single;
    this.bulk = bulk;
    this.terms = new Terms(single);
    this.#forwarder = new Forwarder(single.env.random.bytes(8), this.terms, (job) =>
      this.reroute(job),
    );
  }

  /** Clocks that are split make values expire late, and another owner may know which half is right. */
  get isFit(): boolean {
    const r = this.single;
    const time = r.time.now([r.self]);
    return r.may.coordinate && !r.clockIsOff() && (time === null || !isSplit(time));
  }

  reroute(job: Job): void {
    try {
      this.#route(job);
    } catch (error) {
      job.abort(error);
    }
  }

  ended(key: Key): void {
    this.#proposers.delete(key.id);
  }

  #route(job: Job): void {
    const r = this.single;
    const route = job.route();
    if (route === null) return;
    if (r.membership.refusesWrites()) {
      job.fail({ status: "not-formed" });
      return;
    }
    const writer = this.#writerOf(job, route);
    if (writer === r.self) this.#proposerOf(job.request.key).add(job);
    else if (writer === undefined) void this.#startOver(job);
    else this.#forwarder.forward(job.request.isBulk ? this.bulk : r, job, route, writer);
  }

  /** Undefined if every owner has been tried. */
  #writerOf({ request, tried, wasOutvoted }: Job, route: Route): NodeId | undefined {
    const { key, hops, takesTerms } = request;
    const { single: r, terms } = this;
    const { reads } = route.owners;
    const mayWrite = reads.includes(r.self) && r.may.showRows;
    if (hops >= HOPS_MAX && !mayWrite) return undefined;
    // Owners that keep competing for a key delay the writes forwarded to them, which makes further owners propose too.
    // A fit owner forwards only to earlier ones, so the job cannot circle.
    if (hops >= HOPS_MAX && !wasOutvoted && !(this.isFit && terms.hasRival(key))) return r.self;
    if (mayWrite && this.isFit && this.#hasClaim(key)) return r.self;
    // Once outvoted, it forwards like any other owner, so that two of them do not fight for the term.
    if (mayWrite && this.isFit && takesTerms && !wasOutvoted && !terms.isContended(key))
      return r.self;
    const untried = reads.filter((owner) => owner !== r.self && !tried.includes(owner));
    if (!mayWrite) {
      // The home member proposes the machine's other writes of the key, and two proposers would compete.
      const home = otherHomeMember(r, route);
      if (home !== null && untried.includes(home)) return home;
      const nearest = nearestFirst(r, route.layout, untried);
      return nearest.find((owner) => seemsUp(r, owner)) ?? nearest[0];
    }
    const isWilling = (owner: NodeId): boolean =>
      owner === r.self ? this.isFit : untried.includes(owner) && isPrompt(r, owner);
    const first = reads.find((owner) => r.membership.liveness(owner) === "up");
    if (hops === 0 && first !== undefined && first !== r.self && !isPrompt(r, first)) {
      // Other owners may still reach that owner, and forward their writes to it. A second writer would compete with it
      // in every round.
      const relay = nearestFirst(r, route.layout, untried).find(isWilling);
      if (relay !== undefined) return relay;
    }
    return reads.find(isWilling) ?? r.self;
  }

  /** This node holds the key's term or is taking it, or no other owner has written lately. */
  #hasClaim(key: Key): boolean {
    const proposer = this.#proposers.get(key.id);
    if (proposer !== undefined && !proposer.isResting) return true;
    const row = ownRow(this.single, key);
    return this.terms.isHeld(key, row) || this.terms.isCold(key, row);
  }

  #proposerOf(key: Key): KeyProposer {
    const proposer = this.#proposers.get(key.id) ?? new KeyProposer(this, key);
    this.#proposers.set(key.id, proposer);
    return proposer;
  }

  async #startOver(job: Job): Promise<void> {
    job.noteSetback();
    if (job.isOver) return;
    await sleep(this.single.env.clock, setbackMs(job.setbacks - 1));
    job.tried = [];
    this.reroute(job);
  }
}
