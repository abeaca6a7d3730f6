/**
 * Starts the operations of all large batches of a node, one slice in a turn of the event loop. The operations of a
 * slice start together, so they share one commit on each node and one request to each peer.
 */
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
  /** Served round robin. */
  readonly #queue: Job[] = [];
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
    const job: Job = { work, done: Promise.withResolvers(), next: 0, open: work.count };
    const timer = this.#clock.after(work.timeoutMs, () => this.#expire(job));
    this.#queue.push(job);
    this.#schedule();
    try {
      await job.done.promise;
    } finally {
      timer.cancel();
      this.#dequeue(job);
    }
  }

  #dequeue(job: Job): void {
    const at = this.#queue.indexOf(job);
    if (at !== -1) this.#queue.splice(at, 1);
  }

  #expire(job: Job): void {
    this.#dequeue(job);
    while (job.next < job.work.count) {
      job.work.skip(job.next++);
      end(job);
    }
  }

  #schedule(): void {
    if (this.#isScheduled || this.#queue.length === 0) return;
    this.#isScheduled = true;
    this.#clock.endOfTurn(this.#step);
  }

  readonly #step = (): void => {
    this.#isScheduled = false;
    const gear = this.#signals.mustYield() ? YIELDING : FULL_SPEED;
    const distanceMs = Math.max(0, this.#signals.distanceMs() - NEAR_MS);
    const freeBytes = (gear.slices - 1) * gear.sliceBytes + distanceMs * BYTES_PER_MS;
    if (this.#queue.length === 0 || this.#windowBytes > freeBytes) return;
    if (this.#heldBytes + gear.sliceBytes > SLICE_WINDOW_BYTES_MAX) return;
    this.#armTimer(this.#startSlice(gear), distanceMs);
    this.#schedule();
  };

  /** REQUIRES: a job is queued. */
  #startSlice({ sliceBytes, startMs }: Gear): Slice {
    const slice: Slice = { operations: 0, ended: 0, windowBytes: 0, heldBytes: 0, timer: null };
    const untilMs = this.#clock.monotonicMs() + startMs;
    for (let job = this.#queue.shift(); job !== undefined; job = this.#queue.shift()) {
      while (job.next < job.work.count) {
        const bytes = SLICE_OPERATION_BYTES + job.work.bytesOf(job.next);
        const isFull =
          slice.windowBytes + bytes > sliceBytes || this.#clock.monotonicMs() > untilMs;
        if (isFull && slice.operations > 0) {
          this.#queue.push(job);
          return slice;
        }
        this.#start(job, slice, bytes);
      }
    }
    return slice;
  }

  #start(job: Job, slice: Slice, bytes: number): void {
    slice.operations++;
    slice.windowBytes += bytes;
    slice.heldBytes += bytes;
    this.#windowBytes += bytes;
    this.#heldBytes += bytes;
    const ended = (): void => {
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
