/**
 * Remembers where a node has forwarded each key's latest conditional put. Only puts with the same coordinator exclude
 * each other, and the nearest owner changes from moment to moment: one that owes a response seems farther away.
 */
import type { NodeId } from "../../core/base/ids.ts";
import { COORDINATED_MAX } from "../../core/base/limits.ts";
import { BoundedMap } from "../../core/collections/bounded-map.ts";
import type { Clock } from "../../env/clock.ts";
import { isConditional } from "../replica/precondition.ts";
import type { PutOutcome, PutRequest } from "../replica/requests.ts";

/** The forwards of one key's conditional puts. */
interface Race {
  /** The coordinator of the latest one. */
  node: NodeId;
  untilMs: number;
  underWay: number;
  /** How many have ended with an outcome that may have stored the put. */
  wins: number;
  /** Resolves when the next one ends. */
  nextEnd: PromiseWithResolvers<void> | null;
}

export class ConditionalForwards {
  readonly #clock: Clock;
  /** By key id. Evicts the oldest. */
  readonly #races = new BoundedMap<string, Race>(COORDINATED_MAX);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The coordinator of the puts that this one may be racing, or null. */
  coordinatorOf(request: PutRequest): NodeId | null {
    return isConditional(request) ? (this.#raceOf(request)?.node ?? null) : null;
  }

  /**
   * Holds until the put's deadline, not its response: at a low consistency level, the other owners get it later.
   * Returns null for a put without a condition.
   */
  note(request: PutRequest, node: NodeId, deadlineMs: number): ConditionalForward | null {
    if (!isConditional(request)) return null;
    const race = this.#raceOf(request) ?? { node, untilMs: 0, underWay: 0, wins: 0, nextEnd: null };
    race.node = node;
    race.untilMs = Math.max(race.untilMs, deadlineMs);
    this.#races.delete(request.key.id);
    this.#races.set(request.key.id, race);
    return new ConditionalForward(race);
  }

  #raceOf({ key }: PutRequest): Race | undefined {
    const race = this.#races.get(key.id);
    return race !== undefined && this.#clock.monotonicMs() < race.untilMs ? race : undefined;
  }
}

/**
 * One forward of a conditional put. A coordinator whose disk is full may refuse it, and still have space for its rival.
 * The put would then win a second time at the next owner. So it goes there only once its rivals have lost too.
 */
export class ConditionalForward {
  readonly #race: Race;
  readonly #winsBefore: number;

  constructor(race: Race) {
    this.#race = race;
    this.#winsBefore = race.wins;
    race.underWay++;
  }

  end(outcome: PutOutcome): void {
    const race = this.#race;
    const isUnknown = outcome.status === "quorum-not-reached" && outcome.indeterminate;
    if (outcome.status === "ok" || isUnknown) race.wins++;
    race.underWay--;
    race.nextEnd?.resolve();
    race.nextEnd = null;
  }

  /** A rival may have been stored since this forward began. */
  get isOvertaken(): boolean {
    return this.#race.wins > this.#winsBefore;
  }

  /** Whether rivals are under way at one of these nodes. REQUIRES: this forward has ended. */
  hasRivalsAt(nodes: ReadonlyMap<NodeId, unknown>): boolean {
    return this.#race.underWay > 0 && nodes.has(this.#race.node);
  }

  whenRivalEnds(): Promise<void> {
    this.#race.nextEnd ??= Promise.withResolvers<void>();
    return this.#race.nextEnd.promise;
  }
}
