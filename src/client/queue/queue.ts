/** The requests in flight to one endpoint within one bound, and the attempts that wait for one of them to end. */

import { Batch, type BatchItem } from "../batching/batch.ts";
import { type BatchSizes, batchSizesOf } from "../batching/batch-sizes.ts";
import { type Operation, operationOf } from "../batching/operation.ts";
import type { ClientWorld, HttpResponse } from "../contract/http.ts";
import type { Attempt } from "../transport/attempt.ts";
import { transmit } from "../transport/exchange.ts";
import { policyOf } from "../transport/request.ts";
import { after, sharedTimers, type Timers } from "../transport/system-world.ts";
import { type UnsentReason, unsentError } from "../transport/unsent.ts";
import { batchIfLate, needsConnections } from "./backlog.ts";
import { Durations } from "./durations.ts";
import { type Flow, type FlowKind, Flows, flowKindOf, type QueueEntry } from "./flows.ts";

/** How often a backlog is examined, or after this share of the timeout of its first call if that is sooner. */
const CHECK_MS = 100;
const CHECK_SHARE = 0.1;
/**
 * After this long without any response, the waiting calls have the node probed. It is added up from the intervals of
 * checks, because a process that is busy making calls reads no responses.
 */
const SILENT_MS_MAX = 1_000;
/** A request of the kind `unbounded` stops counting against the bound after this long. */
const UNBOUNDED_MS_MAX = 1_000;

/** What a queue needs of the pool that it belongs to. */
export interface QueueHost {
  hasRoom(queue: Queue): boolean;
  /** A request has begun (1) or ended (-1). */
  count(change: 1 | -1): void;
  /** The first attempt waits, or the last one has left. */
  noteWaiting(queue: Queue, isWaiting: boolean): void;
  /** Calls `act` once the runtime can reuse the connection of a request that has just ended. */
  afterReuse(act: () => void): void;
}

interface Slot {
  readonly kind: FlowKind;
  readonly startMs: number;
}

export class Queue {
  /** The option of its clients. Undefined for the default. */
  readonly connections: number | undefined;
  /** When the last request began. */
  usedMs: number;
  needsConnections = false;
  readonly #host: QueueHost;
  readonly #nowMs: () => number;
  readonly #slots = new Set<Slot>();
  readonly #flows = new Flows();
  readonly #durations = new Durations();
  /** For the deadlines of the attempts that have begun to wait since the last check. */
  #timers: Timers | undefined;
  #stopChecks: (() => void) | undefined;
  #silentMs = 0;

  constructor(host: QueueHost, nowMs: () => number, connections: number | undefined) {
    this.connections = connections;
    this.#host = host;
    this.#nowMs = nowMs;
    this.usedMs = nowMs();
  }

  get inFlight(): number {
    return this.#slots.size;
  }

  get waiting(): number {
    return this.#flows.size;
  }

  /** Sends the attempt alone, now or when there is room. Only a backlog that is late moves it to a batch. */
  send(attempt: Attempt): void {
    const { plan } = attempt;
    const { request } = plan;
    if (!this.#host.hasRoom(this)) {
      if (request.partOf) request.partOf.hasWaited = true;
      const operation = plan.link.batching === "waiting" ? operationOf(plan) : undefined;
      this.#add({ attempt, isCoalesced: false, takesRefusals: false, operation });
      return;
    }
    const kind = flowKindOf(request);
    // A commit that finds room has still lost the time for which its read has waited.
    const needMs = isDelayedCommit(attempt) ? this.#needMs(kind) : 0;
    if (needMs > 0 && attempt.leftMs <= needMs) refuse(attempt, "late");
    else transmit(attempt, this.#depart(attempt, kind, needMs, false));
  }

  /** Adds an attempt that is to travel in a batch. Call `drain` after the last one. */
  addCoalesced(attempt: Attempt, operation: Operation, hasRetries: boolean): void {
    this.#add({ attempt, isCoalesced: true, takesRefusals: hasRetries, operation });
  }

  /** Sends as many waiting attempts as there is room for. */
  drain(): void {
    while (this.waiting > 0 && this.#host.hasRoom(this)) {
      const flow = this.#flows.next();
      if (!flow) return;
      if (flow.sizes) this.#sendBatch(flow, flow.sizes);
      else this.#sendFirst(flow);
    }
  }

  #add(entry: QueueEntry): void {
    const { attempt } = entry;
    if (attempt.isEnded) return;
    const { world } = attempt.plan.link;
    this.#flows.add(entry);
    this.#timers ??= sharedTimers(world);
    attempt.wait(this.#timers, () => this.#remove(entry));
    if (this.#stopChecks) return;
    this.#host.noteWaiting(this, true);
    const intervalMs = Math.min(CHECK_MS, Math.ceil(attempt.givenMs * CHECK_SHARE));
    this.#checkAfter(world, Math.max(1, intervalMs));
  }

  #remove(entry: QueueEntry): void {
    this.#flows.remove(entry);
    if (this.waiting > 0) return;
    this.#stopChecks?.();
    this.#stopChecks = undefined;
    this.#timers = undefined;
    this.#silentMs = 0;
    this.needsConnections = false;
    this.#host.noteWaiting(this, false);
  }

  /** The entries of a flow that may leave now, in order. Ends the others that it meets. */
  *#ready(flow: Flow, needMs: number): Generator<QueueEntry> {
    for (const entry of flow.entries) {
      const { attempt } = entry;
      // A request that its timeout breaks off leaves a write's outcome unknown. The estimate comes from other calls, so
      // it does not refuse one that has hardly waited. But the timeout of a commit is only what its read has left.
      const leastMs = isDelayedCommit(attempt) ? needMs : Math.min(needMs, attempt.givenMs / 2);
      if (attempt.plan.observer?.shouldMove?.()) refuse(attempt, "moved");
      else if (attempt.leftMs <= leastMs) refuse(attempt, "late");
      else yield entry;
    }
  }

  #sendFirst(flow: Flow): void {
    const needMs = this.#needMs(flow.kind);
    const [entry] = this.#ready(flow, needMs);
    if (!entry) return;
    this.#remove(entry);
    this.#sendAlone(entry.attempt, flow.kind, needMs);
  }

  #sendAlone(attempt: Attempt, kind: FlowKind, needMs: number): void {
    const waitMs = this.#depart(attempt, kind, needMs, true);
    attempt.inContext(() => transmit(attempt, waitMs));
  }

  #sendBatch(flow: Flow, sizes: BatchSizes): void {
    const needMs = this.#needMs("batch");
    const batch = new Batch<QueueEntry & BatchItem>(sizes);
    let first: Attempt | undefined;
    for (const entry of this.#ready(flow, needMs)) {
      if (!batch.add(entry as QueueEntry & BatchItem)) break;
      first ??= entry.attempt;
      this.#remove(entry);
    }
    if (!first) return;
    if (batch.size === 1) {
      this.#sendAlone(first, flowKindOf(first.plan.request), needMs);
      return;
    }
    const carrier = batch.depart(needMs, (entry) => this.#add({ ...entry, operation: null }));
    const { operations } = batch;
    flow.inFlight += operations;
    const inFlightAtStart = flow.inFlight;
    const slot = this.#takeSlot("batch");
    const waitMs = carrier.depart((response) => {
      const inFlight = Math.max(inFlightAtStart, flow.inFlight);
      const durationMs = this.#nowMs() - slot.startMs;
      sizes.onEnd(response?.status === 200 ? operations : 0, inFlight, durationMs);
      flow.inFlight -= operations;
      this.#noteEnd(slot, response);
      // Its items may have yet to return to the queue, and its flow may have waited for the window.
      this.#host.afterReuse(() => this.#release(slot));
    });
    // Not in the context of whichever call has happened to free the connection.
    first.inContext(() => transmit(carrier, waitMs));
  }

  /** Takes a slot for a single request, and returns the result of `Attempt.depart`. */
  #depart(attempt: Attempt, kind: FlowKind, needMs: number, hasWaited: boolean): number {
    const slot = this.#takeSlot(kind);
    return attempt.depart((response) => {
      this.#noteEnd(slot, response);
      if (response && (hasWaited || this.waiting > 0)) teachBatches(attempt, response);
      if (this.waiting === 0) this.#release(slot);
      else this.#host.afterReuse(() => this.#release(slot));
    }, needMs);
  }

  #takeSlot(kind: FlowKind): Slot {
    this.usedMs = this.#nowMs();
    const slot = { kind, startMs: this.usedMs };
    this.#slots.add(slot);
    this.#host.count(1);
    return slot;
  }

  #noteEnd({ kind, startMs }: Slot, response: HttpResponse | undefined): void {
    if (!response) return;
    const nowMs = this.#nowMs();
    this.#silentMs = 0;
    if (kind !== "unbounded") this.#durations.note(kind, nowMs - startMs, nowMs);
  }

  #release(slot: Slot): void {
    if (this.#slots.delete(slot)) this.#host.count(-1);
  }

  #needMs(kind: FlowKind): number {
    const nowMs = this.#nowMs();
    return this.#durations.needMs(kind, nowMs, this.#openMs(nowMs));
  }

  #openMs(nowMs: number): number {
    const [oldest] = this.#slots;
    return oldest && oldest.kind !== "unbounded" ? nowMs - oldest.startMs : 0;
  }

  #checkAfter(world: ClientWorld, intervalMs: number): void {
    this.#stopChecks = after(world, intervalMs, () => {
      this.#silentMs += intervalMs;
      // The backlog may outlast the call with the short timeout, and each check costs as much as it is long.
      this.#checkAfter(world, Math.min(CHECK_MS, 2 * intervalMs));
      this.#check();
    });
  }

  #check(): void {
    const nowMs = this.#nowMs();
    const flows = this.#flows;
    this.#timers = undefined;
    const isStalled = this.#silentMs >= SILENT_MS_MAX;
    for (const { entries } of flows.active())
      for (const { attempt } of entries) {
        const { observer } = attempt.plan;
        if (observer?.shouldMove?.()) refuse(attempt, "moved");
        else if (isStalled) observer?.onStall?.();
      }
    const { inFlight } = this;
    const openMs = this.#openMs(nowMs);
    const backlog = { flows, durations: this.#durations, inFlight, openMs, nowMs };
    batchIfLate(backlog);
    this.needsConnections = needsConnections(backlog, this.needsConnections);
    for (const slot of [...this.#slots]) {
      if (slot.kind !== "unbounded" || nowMs - slot.startMs < UNBOUNDED_MS_MAX) continue;
      this.#silentMs = 0;
      this.#release(slot);
    }
    this.drain();
  }
}

function refuse(attempt: Attempt, reason: UnsentReason): void {
  attempt.end(unsentError(attempt.plan.endpoint, reason));
}

/** The commit of a `transact` that has spent some of its time in a queue. */
function isDelayedCommit({ plan: { request } }: Attempt): boolean {
  return request.partOf?.hasWaited === true && !policyOf(request).isRead;
}

/** Single requests show a namespace's rate limit and the sizes of its values before the first batch does. */
function teachBatches(
  { plan: { link, endpoint, request } }: Attempt,
  response: HttpResponse,
): void {
  if (!request.subject || request.method === "POST" || request.streamed) return;
  const sizes = batchSizesOf(link, endpoint, request.subject.namespace);
  sizes.onSingle(response, request.method === "GET");
}
