/** The requests in flight to one endpoint, and the attempts that wait for one of them to end. */

import { BatchSizes } from "../coalesce/sizes.ts";
import type { ClientWorld, HttpResponse } from "../contract/http.ts";
import { type Attempt, exchange } from "../transport/attempt.ts";
import { isDown } from "../transport/failures.ts";
import { probe } from "../transport/probe.ts";
import { onAbort } from "../transport/signals.ts";
import { after } from "../transport/system-world.ts";
import { type UnsentReason, unsentError } from "../transport/unsent.ts";
import type { Outgoing } from "../transport/upload.ts";
import { Durations } from "./durations.ts";
import { beginBatch, type Flow, Flows, type Place } from "./flows.ts";
import { gather } from "./gather.ts";
import { attemptNow, type Kind, kindOf, type Waiter, withTime } from "./waiter.ts";

/** How often the waiting attempts are checked. A timer for each would cost as much as the rest of its call. */
const CHECK_MS = 100;
/**
 * After this many checks without any response, a probe tells a busy node from a frozen one. Checks are counted instead
 * of time, because a process that is busy making calls reads no responses.
 */
const SILENT_CHECKS_MAX = 10;
const PROBE_MS = 2_000;
/** A request of the kind `open` stops counting against the bound after this long. */
const OPEN_MS_MAX = 1_000;

/** A backlog that would take longer than this asks for more connections. */
const BACKLOG_MS_MAX = 3_000;
/** Slower responses suggest a busy node and not a distant one. More requests would then only time out there. */
const DISTANT_MS_MAX = 1_000;

/** What a queue needs of the pool that it belongs to. */
export interface QueueHost {
  hasRoom(queue: Queue, connections: number): boolean;
  /** A request has begun (1) or ended (-1). */
  count(change: 1 | -1): void;
  /** Calls `act` once the runtime can reuse the connection of a request that has just ended. */
  afterReuse(act: () => void): void;
}

interface Slot {
  readonly kind: Kind;
  readonly startMs: number;
}

export class Queue {
  /** When the last request began or ended. */
  usedMs: number;
  /** True from when the bound alone would make calls late, until the queue is empty or the node slows down. */
  isBehind = false;
  readonly #host: QueueHost;
  readonly #nowMs: () => number;
  readonly #slots = new Set<Slot>();
  readonly #flows = new Flows();
  readonly #durations = new Durations();
  readonly #sizes: BatchSizes;
  #stopChecks: (() => void) | undefined;
  #silentChecks = 0;

  constructor(host: QueueHost, nowMs: () => number) {
    this.#host = host;
    this.#nowMs = nowMs;
    this.usedMs = nowMs();
    this.#sizes = new BatchSizes((lengthMs = 0) => {
      const endMs = nowMs() + lengthMs;
      return () => endMs - nowMs();
    });
  }

  get inFlight(): number {
    return this.#slots.size;
  }

  get waiting(): number {
    return this.#flows.size;
  }

  /** Sends an attempt for which there is room. `hasWaited`: an earlier request of its call has been in a queue. */
  async send(
    world: ClientWorld,
    request: Outgoing,
    attempt: Attempt,
    hasWaited: boolean,
  ): Promise<HttpResponse> {
    const kind = kindOf(request);
    if (!(request.isChange && hasWaited))
      return await this.#inSlot(kind, () => exchange(world, request, attempt));
    // A commit that finds room has still lost the time for which its read has waited.
    const needMs = this.#needMs(kind);
    if (attempt.leftMs <= needMs) throw unsentError(attempt.endpoint, "late");
    const timed = withTime(attempt, attempt.leftMs, needMs);
    return await this.#inSlot(kind, () => exchange(world, request, timed));
  }

  /** Settles the waiter in the end. */
  add(waiter: Waiter, mayBatch = true): void {
    const { request, attempt, world } = waiter;
    if (request.signal?.aborted) {
      waiter.reject(request.signal.reason);
      return;
    }
    const place = this.#flows.add(waiter, mayBatch);
    if (attempt.departure) attempt.departure.sentMs = Number.POSITIVE_INFINITY;
    if (request.signal)
      place.stops.push(onAbort(request.signal, (why) => this.#take(place) && waiter.reject(why)));
    if (attempt.hedge) attempt.hedge.cancel = () => this.#refuse(place, "moved");
    this.#watchDeadline(place);
    if (!this.#stopChecks && this.waiting > 0) this.#checkLater(world);
  }

  /** Sends as many waiting attempts as there is room for. */
  drain(): void {
    const hasRoom = (connections: number): boolean => this.#host.hasRoom(this, connections);
    for (let flow = this.#flows.next(hasRoom); flow; flow = this.#flows.next(hasRoom)) {
      const needMs = this.#needMs(flow.kind);
      if (flow.kind === "batch" && flow.places.size > 1) this.#sendBatch(flow, needMs);
      else this.#sendFirst(flow, needMs);
    }
  }

  #needMs(kind: Kind): number {
    const [oldest] = this.#slots;
    const nowMs = this.#nowMs();
    const openMs = oldest && oldest.kind !== "open" ? nowMs - oldest.startMs : 0;
    return this.#durations.needMs(kind, nowMs, openMs);
  }

  #sendFirst(flow: Flow, needMs: number): void {
    const [place] = this.#inTime(flow, needMs);
    if (!place) return;
    this.#depart(place);
    const { waiter } = place;
    const { world, request, attempt, resolve, reject } = waiter;
    // Its race may end before the call has resumed.
    let isCancelled = false;
    if (attempt.hedge)
      attempt.hedge.cancel = () => {
        isCancelled = true;
      };
    const send = (): Promise<HttpResponse> =>
      isCancelled
        ? Promise.reject(unsentError(attempt.endpoint, "moved"))
        : exchange(world, request, attemptNow(waiter, needMs));
    this.#sendAs(waiter, flow.kind, send).then(resolve, reject);
  }

  #sendBatch(flow: Flow, needMs: number): void {
    const members: Waiter[] = [];
    const batch = gather(this.#inTime(flow, needMs), {
      sizes: this.#sizes,
      needMs,
      take: (place) => {
        members.push(place.waiter);
        this.#depart(place);
      },
      sendAlone: (waiter) => this.add(waiter, false),
    });
    const [first] = members;
    if (!(first && batch)) return;
    const endBatch = beginBatch(flow);
    const startMs = this.#nowMs();
    batch.send(first.world, (...sent) => this.#sendAs(first, "batch", () => exchange(...sent)));
    void batch.ended?.then(() => {
      endBatch(this.#nowMs() - startMs);
      this.#host.afterReuse(() => this.drain());
    });
  }

  /** The places of a flow, in order. Refuses those that would be broken off, which leaves a write's outcome unknown. */
  *#inTime(flow: Flow, needMs: number): Generator<Place> {
    for (const place of flow.places) {
      const { deadlineMs, attempt, request } = place.waiter;
      // The estimate comes from other calls, so it does not refuse one that has hardly waited. But the timeout of a
      // commit is only what its read has left.
      const leastMs = request.isChange ? needMs : Math.min(needMs, attempt.leftMs / 2);
      if (deadlineMs - this.#nowMs() > leastMs) yield place;
      else this.#refuse(place, "late");
    }
  }

  /** Takes a slot at once, and sends from the async context of the waiter's call. */
  #sendAs(
    { resume }: Waiter,
    kind: Kind,
    send: () => Promise<HttpResponse>,
  ): Promise<HttpResponse> {
    return this.#inSlot(kind, () => new Promise((resolve) => resume(() => resolve(send()))));
  }

  async #inSlot(kind: Kind, send: () => Promise<HttpResponse>): Promise<HttpResponse> {
    this.usedMs = this.#nowMs();
    const slot = { kind, startMs: this.usedMs };
    this.#slots.add(slot);
    this.#host.count(1);
    try {
      const response = await send();
      const nowMs = this.#nowMs();
      this.#silentChecks = 0;
      if (kind !== "open") this.#durations.note(kind, nowMs - slot.startMs, nowMs);
      return response;
    } finally {
      if (this.waiting === 0) this.#release(slot);
      else this.#host.afterReuse(() => this.#release(slot));
    }
  }

  #release(slot: Slot): void {
    this.usedMs = this.#nowMs();
    if (this.#slots.delete(slot)) this.#host.count(-1);
  }

  /** False if its wait has already ended. */
  #take(place: Place): boolean {
    const isTaken = this.#flows.remove(place);
    if (isTaken && this.waiting === 0) {
      this.#stopChecks?.();
      this.#stopChecks = undefined;
      this.isBehind = false;
      this.#silentChecks = 0;
    }
    return isTaken;
  }

  #depart(place: Place): void {
    this.#take(place);
    const { departure } = place.waiter.attempt;
    if (departure) departure.sentMs = this.#nowMs();
  }

  #refuse(place: Place, reason: UnsentReason): void {
    if (!this.#take(place)) return;
    place.waiter.reject(unsentError(place.waiter.attempt.endpoint, reason));
  }

  /** Gives a place a timer of its own if its deadline comes before the next check. */
  #watchDeadline(place: Place): void {
    const { world, deadlineMs } = place.waiter;
    const leftMs = deadlineMs - this.#nowMs();
    if (leftMs > CHECK_MS || place.hasTimer) return;
    place.hasTimer = true;
    if (leftMs <= 0) this.#refuse(place, "late");
    else place.stops.push(after(world, Math.ceil(leftMs), () => this.#refuse(place, "late")));
  }

  #checkLater(world: ClientWorld): void {
    this.#stopChecks = after(world, CHECK_MS, () => {
      this.#check();
      if (this.waiting === 0) return;
      this.#stopChecks?.();
      this.#checkLater(world);
    });
  }

  #check(): void {
    for (const slot of [...this.#slots]) {
      if (slot.kind !== "open" || this.#nowMs() - slot.startMs < OPEN_MS_MAX) continue;
      this.#silentChecks = 0;
      this.#release(slot);
    }
    if (++this.#silentChecks === SILENT_CHECKS_MAX) void this.#leaveIfFrozen();
    for (const place of this.#flows.all()) this.#watchDeadline(place);
    this.#checkBacklog();
    this.drain();
  }

  /** Attempts that have another endpoint go there. To leave a node that is only busy would multiply the load. */
  async #leaveIfFrozen(): Promise<void> {
    const movable = (): Place[] =>
      this.#flows.all().filter(({ waiter }) => waiter.attempt.othersLeft > 0);
    const first = movable()[0]?.waiter;
    const prober = first && { world: first.world, headers: first.attempt.headers };
    // A probe throws only for a header that cannot be sent, which its call reports.
    const failure =
      prober && (await probe(prober, first.attempt.endpoint, PROBE_MS).catch(() => null));
    const isFrozen = failure && isDown(failure) && this.#silentChecks >= SILENT_CHECKS_MAX;
    this.#silentChecks = 0;
    if (isFrozen) for (const place of movable()) this.#refuse(place, "moved");
  }

  #checkBacklog(): void {
    let workMs = 0;
    let longestMs = 0;
    for (const { flow } of this.#flows.all()) {
      if (flow.kind !== "read" && flow.kind !== "write") continue;
      const durationMs = this.#durations.longestMs(flow.kind, this.#nowMs());
      workMs += durationMs;
      longestMs = Math.max(longestMs, durationMs);
    }
    this.isBehind ||= workMs > BACKLOG_MS_MAX * this.inFlight;
    this.isBehind &&= longestMs < DISTANT_MS_MAX;
  }
}
