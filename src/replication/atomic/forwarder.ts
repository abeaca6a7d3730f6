/** Forwards a job to another owner. Its lane makes that safe to repeat, so a slow owner is simply overtaken. */
import { PeerError, type WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import { bytesToHex } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { NO_POSITION } from "../../core/collections/roster.ts";
import type { Route } from "../routing/route.ts";
import { slowResponseMs } from "./backoff.ts";
import { seemsUp, withMarginMs } from "./estimates.ts";
import { FORWARD_JOB, JOB_OUTCOME } from "./forward-message.ts";
import type { Job, JobOutcome } from "./job.ts";
import type { RoundDeps } from "./round.ts";
import type { Terms } from "./terms.ts";

/** To an owner, and from there to the first owner. */
export const HOPS_MAX = 2;
/** The receiver may forward it again, wait for a running round, take a term and write. */
const PATIENCE_FACTOR = 4;
/** How often a forward that takes long checks whether its receiver still responds to other messages. */
const CHECK_EVERY_MS = 25;

export class Forwarder {
  readonly #idPrefix: string;
  readonly #terms: Terms;
  readonly #reroute: (job: Job) => void;
  #forwards = 0;

  /** `reroute` is called at most once for each forward: when it has failed, or takes too long. */
  constructor(randomBytes: Uint8Array, terms: Terms, reroute: (job: Job) => void) {
    this.#idPrefix = bytesToHex(randomBytes);
    this.#terms = terms;
    this.#reroute = reroute;
  }

  forward(r: RoundDeps, job: Job, route: Route, node: NodeId): void {
    const { key, operation, isBulk, hops } = job.request;
    const distanceMs = r.peerTimes.distanceMs(node);
    const isOwner = route.owners.reads.includes(r.self);
    // An owner forwards because another one is writing the key.
    job.isContended ||= isOwner;
    if (!job.hasTimeFor(distanceMs, withMarginMs(distanceMs))) return;
    const fields = FORWARD_JOB.request.encode({
      layoutVersion: route.layout.version,
      key,
      id: this.#idPrefix + (++this.#forwards).toString(36),
      // An owner has let this job wait, and the receiver would forward it to the same one.
      hops: job.wasKeptWaiting ? HOPS_MAX : Math.min(hops + 1, HOPS_MAX),
      insists: job.setbacks > 0,
      isBulk,
      operation,
    });
    const nowMs = r.env.clock.monotonicMs();
    const timeoutMs = job.dueMs - nowMs;
    const overdueMs = r.peerTimes.overdueMs(node);
    // A short timeout does not make a distant owner respond sooner, and a second writer would compete with it.
    const slowMs = Math.max(slowResponseMs(r, node, timeoutMs / PATIENCE_FACTOR), 2 * distanceMs);
    const endMs = nowMs + PATIENCE_FACTOR * Math.min(slowMs, overdueMs);
    const untilOverdueMs = overdueMs - r.peerTimes.waitedMs(node);
    // An owner that responds to other messages may be busy with this one. One that does not is left early.
    const waiting = {
      position: NO_POSITION,
      dueMs: Math.min(endMs, nowMs + (r.peerTimes.isOverdue(node) ? overdueMs : untilOverdueMs)),
      tick: (atMs: number): void => {
        waiting.dueMs = Math.min(endMs, atMs + CHECK_EVERY_MS);
        // Leaving early must not force the next owner to write, or two owners could swap and compete.
        if (atMs >= endMs) job.wasKeptWaiting = true;
        if (atMs >= endMs || r.peerTimes.isOverdue(node)) moveOn();
      },
    };
    const moveOn = (): void => {
      if (waiting.position === NO_POSITION) return;
      r.deadlines.delete(waiting);
      if (!job.isOver) this.#reroute(job);
    };
    r.deadlines.add(waiting);
    r.counters.atomicForwarded++;
    job.uncertainAttempts++;
    job.tried = [...job.tried, node];
    const options = { timeoutMs, queue: "direct", group: groupOf(r, job, route) } as const;
    r.channel.send(node, FORWARD_JOB, fields, options).then(
      (response) => {
        const outcome = outcomeOf(response);
        if (isOwner && outcome?.status === "decided") this.#terms.served(key);
        responded(job, outcome);
        moveOn();
      },
      (error: unknown) => {
        failed(r, job, route, error);
        moveOn();
      },
    );
  }
}

/** Null if it cannot be decoded. */
function outcomeOf(response: WireFields): JobOutcome | null {
  try {
    return JOB_OUTCOME.decode(response);
  } catch (error) {
    if (error instanceof PeerError) return null;
    throw error;
  }
}

function mayHaveApplied(outcome: JobOutcome): boolean {
  if (outcome.status === "decided") return outcome.mayHaveApplied === true;
  return outcome.status === "quorum-not-reached" && outcome.indeterminate;
}

function responded(job: Job, outcome: JobOutcome | null): void {
  if (outcome === null) return;
  if (!mayHaveApplied(outcome)) job.uncertainAttempts--;
  if (outcome.status === "decided") job.decide(outcome.result, outcome.acks);
  else if (outcome.status === "disk-full" || outcome.status === "overloaded") job.fail(outcome);
  else if (outcome.status === "quorum-not-reached") {
    // That owner may be cut off from the others, so another one gets a try.
    job.acks = outcome.acks;
    if (outcome.isContended) job.noteContention();
    else job.noteSetback();
  }
}

function failed(r: RoundDeps, job: Job, { layout }: Route, error: unknown): void {
  if (!(error instanceof PeerError)) {
    job.abort(error);
    return;
  }
  if (error.outcome !== "timeout" && error.code !== "duplicate") job.uncertainAttempts--;
  if (error.code !== "stale_layout") return;
  r.adoptRefusal(error.detail);
  if (r.membership.layout() !== layout) job.tried = [];
}

/**
 * Forwards share an HTTP request if they will take about equally long: their owners are up, and in the same regions.
 */
function groupOf(r: RoundDeps, job: Job, { layout, owners }: Route): string | undefined {
  const areUp = owners.all.every((owner) => seemsUp(r, owner));
  if (job.request.isBulk) return areUp ? "atomic" : "atomic-degraded";
  if (!areUp) return job.request.key.id;
  return `atomic ${owners.all.map((owner) => layout.regionOf(owner)).sort()}`;
}
