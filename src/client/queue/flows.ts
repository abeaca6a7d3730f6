/**
 * The attempts that wait for one endpoint. Similar ones form a flow, in which they keep their order. The flows are
 * served in rotation, so that a burst of one sort, such as the commits of a contended key, does not starve the others.
 */
import { type BatchSizes, batchSizesOf } from "../batching/batch-sizes.ts";
import { groupOf, type Operation } from "../batching/operation.ts";
import type { Attempt } from "../transport/attempt.ts";
import { type Outgoing, policyOf } from "../transport/request.ts";
import { Upload } from "../transport/upload.ts";

/**
 * Requests of one kind take about equally long. `unbounded` ones can take any time: lookups, raw requests, and uploads,
 * which go at the pace of their source. A `sameKeyWrite` waits behind another write of its key.
 */
export type FlowKind = "read" | "write" | "sameKeyWrite" | "unbounded" | "batch";

/** A coalesced call with a shorter timeout waits only for a connection. It may have no time for a second round trip. */
const WINDOWED_TIMEOUT_MS_MIN = 5_000;

export function flowKindOf(request: Outgoing): FlowKind {
  if (!request.subject || request.body instanceof Upload) return "unbounded";
  return policyOf(request).isRead ? "read" : "write";
}

export interface Flow {
  readonly name: string;
  readonly kind: FlowKind;
  readonly entries: Set<QueueEntry>;
  /** Present in a flow of the kind `batch`, all of whose entries have an operation. */
  readonly sizes: BatchSizes | undefined;
  /** The operations of its batches in flight. */
  inFlight: number;
}

export interface QueueEntry {
  readonly attempt: Attempt;
  /** Its client has the option `coalesce`. */
  readonly isCoalesced: boolean;
  /** See BatchItem. */
  readonly takesRefusals: boolean;
  /** Null if it must travel alone. Undefined until a batch is considered, because that takes time. */
  operation: Operation | null | undefined;
  /** Undefined unless it waits. */
  flow?: Flow | undefined;
}

export class Flows {
  /** The number of waiting attempts. */
  size = 0;
  /** The flow that is served next comes first. */
  readonly #flows = new Map<string, Flow>();
  /** How many writes wait for each key. */
  readonly #writes = new Map<string, number>();

  /** An entry with an operation joins a flow of batches. */
  add(entry: QueueEntry): void {
    const { request } = entry.attempt.plan;
    const isBehindWrite = this.#countWrites(request, 1);
    this.size++;
    if (entry.operation && !isBehindWrite) {
      this.moveToBatch(entry, entry.operation);
      return;
    }
    const kind = isBehindWrite ? "sameKeyWrite" : flowKindOf(request);
    // An upload may wait for a request that its own source makes.
    this.#join(entry, request.body instanceof Upload ? `${kind} upload` : kind, kind);
  }

  moveToBatch(entry: QueueEntry, operation: Operation): void {
    const { plan } = entry.attempt;
    const sizes = batchSizesOf(plan.link, plan.endpoint, plan.request.subject?.namespace);
    entry.operation = operation;
    // An entry that ignores the window must not stand behind one that waits for it.
    const name = `${ignoresWindow(entry)} ${groupOf(entry.attempt, operation, entry.isCoalesced)}`;
    this.#join(entry, name, "batch", sizes);
  }

  /** Does nothing if its wait has already ended. */
  remove(entry: QueueEntry): void {
    if (!entry.flow?.entries.delete(entry)) return;
    entry.flow = undefined;
    this.size--;
    this.#countWrites(entry.attempt.plan.request, -1);
  }

  /** The next flow that can send, which then goes to the back. Forgets the flows that have ended. */
  next(): Flow | undefined {
    for (const flow of this.#flows.values()) {
      const [first] = flow.entries;
      if (!first) {
        if (flow.inFlight === 0) this.#flows.delete(flow.name);
      } else if (fitsWindow(flow, first)) {
        this.#flows.delete(flow.name);
        this.#flows.set(flow.name, flow);
        return flow;
      }
    }
    return undefined;
  }

  /** Those in which something waits. */
  active(): Flow[] {
    return [...this.#flows.values()].filter(({ entries }) => entries.size > 0);
  }

  #join(entry: QueueEntry, name: string, kind: FlowKind, sizes?: BatchSizes): void {
    const flow = this.#flows.get(name) ?? { name, kind, entries: new Set(), sizes, inFlight: 0 };
    this.#flows.set(name, flow);
    entry.flow?.entries.delete(entry);
    entry.flow = flow;
    flow.entries.add(entry);
  }

  /** True if another write waits for one of the keys. */
  #countWrites(request: Outgoing, change: 1 | -1): boolean {
    const { subject } = request;
    if (!subject || policyOf(request).isRead) return false;
    let isBehindWrite = false;
    for (const key of subject.keys) {
      const name = `${subject.namespace}/${key}`;
      const count = (this.#writes.get(name) ?? 0) + change;
      if (count > 0) this.#writes.set(name, count);
      else this.#writes.delete(name);
      isBehindWrite ||= count > 1;
    }
    return isBehindWrite;
  }
}

function fitsWindow({ sizes, inFlight }: Flow, first: QueueEntry): boolean {
  if (!sizes || ignoresWindow(first)) return true;
  return inFlight < sizes.windowFor(first.operation?.isGet === true);
}

function ignoresWindow({ attempt, isCoalesced }: QueueEntry): boolean {
  return isCoalesced && attempt.givenMs < WINDOWED_TIMEOUT_MS_MIN;
}
