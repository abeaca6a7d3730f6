/**
 * Starts the operations of all large batches of a node, one slice in a turn of the event loop. The operations of a
 * slice start together, so they share one commit on each node and one request to each peer.
 */
import { FairShares, QueueingTenant } from "../../core/access/fair-shares.ts";
import {
  SLICE_BYTES,
  SLICE_OPERATION_BYTES,
  SLICE_STUCK_MS,
  SLICE_WAIT_MS,
  SLICE_WINDOW_BYTES_MAX,
  SLICE_YIELDING_BYTES,
} from "../../core/base/limits.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import type { BulkWork } from "../replica/requests.ts";

export interface SliceSignals {
  /** Single requests would have to wait behind a large slice, here or at a peer. */
  readonly mustYield: () => boolean;
  /** The round trip to the farthest peer, without queueing. */
  readonly distanceMs: () => number;
}

interface Gear {
  readonly sliceBytes: number;
  /** Ends a slice whose operations are slow to start, such as gets of long values from the local disk. */
  readonly startMs: number;
  /** Slices in flight between nodes without distance. More would only wait in queues. */
  readonly slices: number;
}

const FULL_SPEED: Gear = { sliceBytes: SLICE_BYTES, startMs: 25, slices: 2 };
const YIELDING: Gear = { sliceBytes: SLICE_YIELDING_BYTES, startMs: 3, slices: 1 };
/** The window grows by this for each ms of distance: about what a node can send in that time. */
const BYTES_PER_MS = 128 * 1024;
/** A shorter round trip is the peers' own work, not distance. */
const NEAR_MS = 2;

interface Job {
  readonly work: BulkWork;
  /** It holds the bytes of its operations in flight. */
  readonly tenant: QueueingTenant<Job>;
  readonly done: PromiseWithResolvers<void>;
  next: number;
  /** Operations that have not ended. */
  open: number;
}

interface Slice {
  operations: number;
  ended: number;
  /** Its share of the window. */
  windowBytes: number;
  /** Its share of the upper limit. */
  heldBytes: number;
  timer: Timer | null;
}

/**
 * Two limits hold new slices back. The window paces them, and a slice leaves it once half of its operations have ended,
 * so that those of a slow owner delay no others. The upper limit counts each operation until it ends or is stuck.
 */
export class SliceScheduler {
  readonly #clock: Clock;
  readonly #signals: SliceSignals;
  /** The jobs of one tenant are served round robin. */
  readonly #shares = new FairShares(QueueingTenant<Job>);
  #windowBytes = 0;
  #heldBytes = 0;
  #isScheduled = false;

  constructor(clock: Clock, signals: SliceSignals) {
    this.#clock = clock;
    this.#signals = signals;
  }

  /** See ReplicatedStore.inSlices. */
  async run(work: BulkWork): Promise<void> {
    if (work.count === 0) return;
    const tenant = this.#shares.tenantOf(work.caller);
    const job: Job = { work, tenant, done: Promise.withResolvers(), next: 0, open: work.count };
    const timer = this.#clock.after(work.timeoutMs, () => this.#expire(job));
    tenant.queue.add(job);
    this.#shares.wait(tenant);
    this.#schedule();
    try {
      await job.done.promise;
    } finally {
      timer.cancel();
      this.#dequeue(job);
    }
  }

  #dequeue(job: Job): void {
    const { tenant } = job;
    if (tenant.queue.delete(job)) this.#shares.requeue(tenant, tenant.queue.size > 0, false);
    this.#shares.forgetIfIdle(tenant);
  }

  #expire(job: Job): void {
    this.#dequeue(job);
    while (job.next < job.work.count) {
      job.work.skip(job.next++);
      end(job);
    }
  }

  #schedule(): void {
    if (this.#isScheduled || this.#shares.next() === null) return;
    this.#isScheduled = true;
    this.#clock.endOfTurn(this.#step);
  }

  readonly #step = (): void => {
    this.#isScheduled = false;
    const gear = this.#signals.mustYield() ? YIELDING : FULL_SPEED;
    const distanceMs = Math.max(0, this.#signals.distanceMs() - NEAR_MS);
    const freeBytes = (gear.slices - 1) * gear.sliceBytes + distanceMs * BYTES_PER_MS;
    if (this.#shares.next() === null || this.#windowBytes > freeBytes) return;
    if (this.#heldBytes + gear.sliceBytes > SLICE_WINDOW_BYTES_MAX) return;
    this.#armTimer(this.#startSlice(gear), distanceMs);
    this.#schedule();
  };

  /** REQUIRES: a job is queued. */
  #startSlice({ sliceBytes, startMs }: Gear): Slice {
    const slice: Slice = { operations: 0, ended: 0, windowBytes: 0, heldBytes: 0, timer: null };
    const untilMs = this.#clock.monotonicMs() + startMs;
    for (let tenant = this.#shares.next(); tenant !== null; tenant = this.#shares.next()) {
      const job = tenant.queue.values().next().value as Job;
      const before = job.next;
      while (job.next < job.work.count) {
        const bytes = SLICE_OPERATION_BYTES + job.work.bytesOf(job.next);
        const isFull =
          slice.windowBytes + bytes > sliceBytes || this.#clock.monotonicMs() > untilMs;
        if (isFull && slice.operations > 0) break;
        this.#start(job, slice, bytes);
      }
      // A job that got nothing of this slice keeps its place.
      if (job.next === before) break;
      const isDone = job.next === job.work.count;
      tenant.queue.delete(job);
      if (!isDone) tenant.queue.add(job);
      this.#shares.requeue(tenant, tenant.queue.size > 0, true);
      if (!isDone) break;
    }
    return slice;
  }

  #start(job: Job, slice: Slice, bytes: number): void {
    slice.operations++;
    slice.windowBytes += bytes;
    slice.heldBytes += bytes;
    this.#windowBytes += bytes;
    this.#heldBytes += bytes;
    job.tenant.hold(bytes);
    const ended = (): void => {
      job.tenant.hold(-bytes);
      this.#release(slice, Math.min(bytes, slice.heldBytes));
      if (2 * ++slice.ended > slice.operations) this.#leaveWindow(slice);
      if (slice.ended === slice.operations) slice.timer?.cancel();
      end(job);
    };
    job.work.start(job.next++).then(ended, (error: unknown) => {
      job.done.reject(error);
      ended();
    });
  }

  /** A put with a condition takes up to three round trips: to its coordinator, to read, and to write. */
  #armTimer(slice: Slice, distanceMs: number): void {
    slice.timer = this.#clock.after(SLICE_WAIT_MS + 3 * distanceMs, () => {
      this.#leaveWindow(slice);
      slice.timer = this.#clock.after(SLICE_STUCK_MS, () => this.#release(slice, slice.heldBytes));
    });
  }

  #leaveWindow(slice: Slice): void {
    this.#windowBytes -= slice.windowBytes;
    slice.windowBytes = 0;
    this.#schedule();
  }

  #release(slice: Slice, bytes: number): void {
    this.#heldBytes -= bytes;
    slice.heldBytes -= bytes;
    this.#schedule();
  }
}

function end(job: Job): void {
  if (--job.open === 0) job.done.resolve();
}
