/**
 * Remembers where a node has forwarded each key's latest conditional put. Only puts with the same coordinator exclude
 * each other, and the nearest owner changes from moment to moment: one that owes a response seems farther away.
 */
import type { NodeId } from "../../core/base/ids.ts";
import { COORDINATED_MAX } from "../../core/base/limits.ts";
import { BoundedMap } from "../../core/collections/bounded-map.ts";
import type { Clock } from "../../env/clock.ts";
import { isConditional } from "../replica/precondition.ts";
import type { PutRequest } from "../replica/requests.ts";

export class ConditionalForwards {
  readonly #clock: Clock;
  /** By key id. Evicts the oldest. */
  readonly #latest = new BoundedMap<string, { node: NodeId; untilMs: number }>(COORDINATED_MAX);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The coordinator of the puts that this one may be racing, or null. */
  coordinatorOf(request: PutRequest): NodeId | null {
    const latest = isConditional(request) ? this.#latest.get(request.key.id) : undefined;
    return latest !== undefined && this.#clock.monotonicMs() < latest.untilMs ? latest.node : null;
  }

  /** Holds until the put's deadline, not its response: at a low consistency level, the other owners get it later. */
  note(request: PutRequest, node: NodeId, deadlineMs: number): void {
    if (!isConditional(request)) return;
    const { id } = request.key;
    const untilMs = Math.max(deadlineMs, this.#latest.get(id)?.untilMs ?? 0);
    this.#latest.delete(id);
    this.#latest.set(id, { node, untilMs });
  }
}
