/**
 * Remembers where a node has forwarded each key's latest conditional put. Only puts with the same coordinator exclude
 * each other, and the nearest owner changes from moment to moment: one that owes a response seems farther away.
 *
 * This serves the puts that have no judge (judge/judge.ts): those below `quorum`, and those that no owner
 * has taken.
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
  /** The deadline of the put that this node last took back, after it had failed to forward it. */
  takenBackUntilMs: number;
  underWay: number;
  /** How many have ended with an outcome that may have stored the put. */
  wins: number;
  /** Resolves when the next one ends. */
  nextEnd: PromiseWithResolvers<void> | null;
}

export class ConditionalForwards {
  readonly #clock: Clock;
  readonly #self: NodeId;
  /** By key id. Evicts the oldest. */
  readonly #races = new BoundedMap<string, Race>(COORDINATED_MAX);

  constructor(clock: Clock, self: NodeId) {
    this.#clock = clock;
    this.#self = self;
  }

  /** The coordinator of the puts that this one may be racing, or null. */
  coordinatorOf(request: PutRequest): NodeId | null {
    return this.#raceOf(request)?.node ?? null;
  }

  /**
   * Holds until the put's deadline, not its response: at a low consistency level, the other owners get it later.
   * Returns null for a put without a condition.
   */
  note(request: PutRequest, node: NodeId, deadlineMs: number): ConditionalForward | null {
    if (!isConditional(request)) return null;
    const race = this.#raceOf(request) ?? {
      node,
      untilMs: 0,
      takenBackUntilMs: 0,
      underWay: 0,
      wins: 0,
      nextEnd: null,
    };
    race.node = node;
    race.untilMs = Math.max(race.untilMs, deadlineMs);
    this.#races.delete(request.key.id);
    this.#races.set(request.key.id, race);
    return new ConditionalForward(race);
  }

  /** How many rivals of this put may have been stored so far. */
  winsOf(request: PutRequest): number {
    return this.#raceOf(request)?.wins ?? 0;
  }

  /** Resolves when the next rival ends. Null unless some are under way at another node. */
  nextEndElsewhere(request: PutRequest): Promise<void> | null {
    const race = this.#raceOf(request);
    if (race === undefined || race.underWay === 0 || race.node === this.#self) return null;
    return nextEndOf(race);
  }

  /** Whether this owner coordinates the rivals of this put itself, although it would rather give way. */
  areTakenBack(request: PutRequest): boolean {
    const race = this.#raceOf(request);
    if (race?.node !== this.#self) return false;
    return race.underWay > 0 || this.#clock.monotonicMs() < race.takenBackUntilMs;
  }

  /**
   * Runs a put that this owner does not forward after all, and makes its rivals follow. Those do not prolong that
   * state, or a key that is renewed often would stay with a wrong clock for good.
   */
  async takeBack(
    request: PutRequest,
    deadlineMs: number,
    coordinate: () => Promise<PutOutcome>,
  ): Promise<PutOutcome> {
    const isFirst = !this.areTakenBack(request);
    const conditional = this.note(request, this.#self, deadlineMs);
    const race = this.#raceOf(request);
    if (isFirst && race !== undefined) race.takenBackUntilMs = deadlineMs;
    const outcome = await coordinate();
    conditional?.end(outcome);
    return outcome;
  }

  #raceOf(request: PutRequest): Race | undefined {
    const race = isConditional(request) ? this.#races.get(request.key.id) : undefined;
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
    return nextEndOf(this.#race);
  }
}

function nextEndOf(race: Race): Promise<void> {
  race.nextEnd ??= Promise.withResolvers<void>();
  return race.nextEnd.promise;
}
