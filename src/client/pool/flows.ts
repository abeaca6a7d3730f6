/**
 * The attempts that wait for one endpoint. Similar ones form a flow, in which they keep their order. The flows take
 * turns, so that a burst of one sort, such as the commits of a contended key, does not starve the others.
 */
import type { Operation } from "../coalesce/operation.ts";
import { batchingOf, type Kind, kindOf, type Waiter } from "./waiter.ts";

/** In flight, of one flow. More would only wait on the node, where their time runs out less clearly. */
const BATCHES_FIRST = 2;
const BATCHES_MAX = 8;
/** A flow keeps as many batches in flight as its node serves in this time, which is well within the node's timeout. */
const BATCH_TARGET_MS = 2_000;

export interface Flow {
  readonly name: string;
  readonly kind: Kind;
  readonly connections: number;
  readonly places: Set<Place>;
  /** In flight. */
  batches: number;
  batchesMax: number;
}

/** Counts a batch as in flight. Call the result with its duration when it has ended. */
export function beginBatch(flow: Flow): (durationMs: number) => void {
  const concurrent = ++flow.batches;
  return (durationMs) => {
    // Little's law: the throughput is the number in flight over their duration.
    const served = (Math.max(concurrent, flow.batches--) * BATCH_TARGET_MS) / durationMs;
    flow.batchesMax = Math.max(1, Math.min(BATCHES_MAX, Math.floor(served)));
  };
}

export interface Place {
  readonly waiter: Waiter;
  readonly flow: Flow;
  /** Present in a flow of the kind `batch`. */
  readonly operation: Operation | undefined;
  /** Called when the wait ends. */
  readonly stops: (() => void)[];
  hasTimer?: true;
}

export class Flows {
  /** The number of waiting attempts. */
  size = 0;
  /** The flow whose turn it is comes first. */
  readonly #flows = new Map<string, Flow>();
  /** How many writes wait for each key. */
  readonly #writes = new Map<string, number>();

  add(waiter: Waiter, mayBatch: boolean): Place {
    const { request, connections } = waiter;
    const isCrowded = this.#countWrites(waiter, 1);
    const batching = mayBatch && !isCrowded ? batchingOf(waiter) : null;
    const alone = isCrowded ? "crowded" : kindOf(request);
    // An upload may wait for a request that its own source makes.
    const name = `${connections} ${batching?.group ?? `${alone} ${!request.subject}`}`;
    const kind = batching ? "batch" : alone;
    const flow = this.#flows.get(name) ?? {
      name,
      kind,
      connections,
      places: new Set(),
      batches: 0,
      batchesMax: BATCHES_FIRST,
    };
    const place: Place = { waiter, flow, operation: batching?.operation, stops: [] };
    this.#flows.set(name, flow);
    flow.places.add(place);
    this.size++;
    return place;
  }

  /** False if its wait has already ended. */
  remove(place: Place): boolean {
    if (!place.flow.places.delete(place)) return false;
    this.size--;
    this.#countWrites(place.waiter, -1);
    for (const stop of place.stops) stop();
    return true;
  }

  /** The next flow that can send, which then goes to the back. Forgets the flows that have ended. */
  next(hasRoom: (connections: number) => boolean): Flow | undefined {
    for (const flow of this.#flows.values()) {
      if (flow.places.size === 0) {
        if (flow.batches === 0) this.#flows.delete(flow.name);
      } else if (flow.batches < flow.batchesMax && hasRoom(flow.connections)) {
        this.#flows.delete(flow.name);
        this.#flows.set(flow.name, flow);
        return flow;
      }
    }
    return undefined;
  }

  all(): Place[] {
    return [...this.#flows.values()].flatMap(({ places }) => [...places]);
  }

  /** True if another write waits for one of the keys. */
  #countWrites({ request: { subject, isGet } }: Waiter, change: 1 | -1): boolean {
    if (isGet || !subject) return false;
    let isCrowded = false;
    for (const key of subject.keys) {
      const name = `${subject.namespace}/${key}`;
      const count = (this.#writes.get(name) ?? 0) + change;
      if (count > 0) this.#writes.set(name, count);
      else this.#writes.delete(name);
      isCrowded ||= count > 1;
    }
    return isCrowded;
  }
}
