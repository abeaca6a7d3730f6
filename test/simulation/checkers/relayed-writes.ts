/**
 * Checks that a machine with several members treats writes as one node does (docs/internals/channel.md). None of the
 * rules has an excuse.
 *
 * - `executed-once`: a plain write gets at most one dot for each time that its client sent it, even if a crash undoes
 *   the first. `linearizable` and `counter-totals` find a second execution in the other kinds.
 * - `home-member`: while the key's home member responds, it coordinates each plain write that arrives at its machine,
 *   or itself forwards it to the coordinator. Only a write for the key's judge may go straight to an owner, and from
 *   one owner to the next. Of two conditional puts at one machine, one has seen the other.
 * - `no-fallback`: no member coordinates a write as a fallback if the key's owners are all on its machine.
 */
import type { Op } from "../history.ts";
import type { KeyState } from "../key-state.ts";
import type { Report } from "./report.ts";

export interface RelayParts {
  readonly nowMs: () => number;
  readonly machineOf: (node: number) => number;
  /** The key's home member on the machine of `node`. */
  readonly homeOf: (key: KeyState, node: number) => number;
  /** Whether the member has been ready and running from that time until now. */
  readonly hasResponded: (node: number, sinceMs: number) => boolean;
  readonly report: Report;
  readonly count: (event: string) => void;
}

type Write = Pick<Op, "id" | "past">;

interface Forward {
  readonly from: number;
  readonly to: number;
  /** It has a condition, and a consistency of at least `quorum`. */
  readonly isForJudge: boolean;
}

interface Trail {
  readonly arrivals: { readonly node: number; readonly atMs: number }[];
  readonly forwards: Forward[];
  readonly coordinators: number[];
}

export class RelayedWrites {
  readonly #parts: RelayParts;
  /** By the id of the write. */
  readonly #trails = new Map<number, Trail>();

  constructor(parts: RelayParts) {
    this.#parts = parts;
  }

  /** A node has taken the write from its client. */
  arrived(id: number, node: number): void {
    this.#trailOf(id).arrivals.push({ node, atMs: this.#parts.nowMs() });
  }

  forwarded(id: number, from: number, to: number, isForJudge = false): void {
    this.#trailOf(id).forwards.push({ from, to, isForJudge });
  }

  /** `coordinator` has given the write a new dot. */
  executed({ id }: Write, key: KeyState, coordinator: number): void {
    const { report, count } = this.#parts;
    const { arrivals, forwards, coordinators } = this.#trailOf(id);
    if (coordinators.push(coordinator) > arrivals.length) {
      const where = coordinators.join(" and ");
      report("executed-once", `op ${id} of ${key.name} was executed at ${where}, too often`);
    }
    const homes = this.#homesOf(id, key);
    if (homes === null) return;
    if (arrivals.some(({ node }) => !homes.includes(node))) count("write checked at its home");
    const isChosen = (home: number): boolean =>
      home === coordinator || forwards.some(({ from, to }) => from === home && to === coordinator);
    if (homes.some(isChosen)) return;
    const isJudged = forwards.some(({ to, isForJudge }) => isForJudge && to === coordinator);
    if (isJudged && key.owners.includes(coordinator)) return;
    report(
      "home-member",
      `op ${id} of ${key.name} was coordinated at ${coordinator}, which its home member ${homes.join(" or ")} did not choose`,
    );
  }

  /** Two puts with the same condition were sent to one machine, and both are acknowledged. */
  bothWon(first: Write, second: Write, key: KeyState): void {
    const { homeOf, hasResponded } = this.#parts;
    for (const { node, atMs } of [first, second].flatMap(({ id }) => this.#trailOf(id).arrivals)) {
      const home = homeOf(key, node);
      // One that owns no copy has to choose another coordinator when the first is silent, as a single node does.
      if (!key.owners.includes(home)) return;
      if (!hasResponded(home, atMs) || !hasResponded(node, atMs)) return;
    }
    // The key may have been deleted between them.
    if (first.past?.has(second.id) === true || second.past?.has(first.id) === true) return;
    const text = `ops ${first.id} and ${second.id} of ${key.name} both met their condition at one machine`;
    this.#parts.report("home-member", text);
  }

  /** The node has written a dot of its own into a hint. */
  stoodIn(key: KeyState, node: number): void {
    const { machineOf, report } = this.#parts;
    if (key.owners.some((owner) => machineOf(owner) !== machineOf(node))) return;
    report(
      "no-fallback",
      `node ${node} coordinates ${key.name} as a fallback, although the owners ${key.owners.join(" ")} are all on its machine`,
    );
  }

  /** The home member for each arrival of the write. Null unless all have responded to the members that it reached. */
  #homesOf(id: number, key: KeyState): number[] | null {
    const { homeOf, hasResponded } = this.#parts;
    const homes: number[] = [];
    for (const { node, atMs } of this.#trailOf(id).arrivals) {
      const home = homeOf(key, node);
      if (home !== node && !(hasResponded(home, atMs) && hasResponded(node, atMs))) return null;
      homes.push(home);
    }
    return homes;
  }

  #trailOf(id: number): Trail {
    const trail = this.#trails.get(id) ?? { arrivals: [], forwards: [], coordinators: [] };
    this.#trails.set(id, trail);
    return trail;
  }
}
