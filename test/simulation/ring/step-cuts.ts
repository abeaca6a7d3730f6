/**
 * Injects faults at the moment when a rebalance step is decided. The rebalance rules protect against nodes with stale
 * layouts and owners that missed writes just before shards move, and random faults rarely produce either. These faults
 * continue after all others have ended, because most steps happen then.
 */
import type { ActiveLayout } from "../../../src/core/layout/active-layout.ts";
import { isAtRest } from "../../../src/core/rebalance/plan.ts";
import { loseDatabase } from "../faults/disk-faults.ts";
import type { FaultKit } from "../faults/fault-kit.ts";
import type { MachineFaults } from "../faults/machine-faults.ts";
import type { KeyState } from "../key-state.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import { majority, STRICT_READ, type Terms } from "../terms.ts";
import { copiesOf } from "./owner-sets.ts";
import type { Supervisors } from "./supervisors.ts";

/** Pairs of a write on one side and a read on the other, for each cut. */
const PROBES = 10;
/** The other nodes need some seconds to proceed without those that are cut off. */
const CUT_MS = [1_000, 7_000] as const;
/** Per world. Each cut may force a round to restart. */
const CUTS_MAX = 4;
/** The share of strikes in the fault phase that wipe a database. That node may not be a voter when the round ends. */
const LOSSES = 0.25;
/** An empty leaving node is removed within this time. */
const PARTING_MS = 1_500;
const PARTING_WRITES = 15;
const DOWN_MS = [500, 3_000] as const;
/** How long an owner misses writes, just before or as shards begin to move. */
const MISSING_MS = [50, 500] as const;
const MISSED_WRITES = 5;
/** Counted from when reads switch. */
const READS_WITHIN_MS = 800;

export class StepCuts {
  readonly #kit: FaultKit;
  readonly #machines: MachineFaults;
  readonly #supervisors: Supervisors;
  readonly #random: SeededRandom;
  #left = CUTS_MAX;
  #open = 0;
  /** Keys of which an owner has missed writes. */
  readonly #missed = new Set<KeyState>();

  constructor(kit: FaultKit, machines: MachineFaults, supervisors: Supervisors) {
    this.#kit = kit;
    this.#machines = machines;
    this.#supervisors = supervisors;
    this.#random = streamOf(kit.world.options.seed, "cuts at steps");
  }

  /** Cuts that have not ended yet. */
  get open(): number {
    return this.#open + this.#machines.open;
  }

  start(): void {
    const { ring, options } = this.#kit.world;
    const chance = options.ring?.stepCuts ?? 0;
    if (ring === null) return;
    ring.onStep = (layout, knows) => {
      if (chance > 0) this.#strike(layout, knows, chance);
      this.#machines.atStep(layout.document);
      this.#supervisors.atStep(layout.document);
    };
  }

  stop(): void {
    const { ring } = this.#kit.world;
    if (ring !== null) ring.onStep = () => undefined;
  }

  #strike(layout: ActiveLayout, knows: number, chance: number): void {
    const phase = layout.document.change?.round?.phase;
    if (phase === "switched") {
      this.#readMissed();
      if (this.#random.chance(chance)) this.#killNewcomer(layout);
    }
    if (phase === "copying" || !isAtRest(layout.document)) {
      if (this.#random.chance(chance)) this.#someoneMisses();
      if (phase === "copying") return;
    }
    const isParting = phase === undefined && (layout.document.change?.leaving.length ?? 0) > 0;
    if (isParting && this.#random.chance(chance)) this.#writeToFallbacks();
    const key = this.#keyInTransfer(layout);
    if (key === null || this.#left === 0) return;
    // Strike again while a cut is open, so that a node can fall two steps behind.
    if (this.#open === 0 && !this.#random.chance(chance)) return;
    if (!this.#kit.over && this.#random.chance(LOSSES)) this.#loseOne();
    else this.#cutOff(key, knows);
  }

  /** Kills a non-voter, so that it cannot become a voter when the round ends and has to become one later. */
  #killNewcomer({ document }: ActiveLayout): void {
    const { world } = this.#kit;
    const choices = world.present.filter(
      ({ id, alive, role }) => alive && role === "storage" && !document.voters.includes(id),
    );
    if (choices.length === 0) return;
    const node = this.#random.pick(choices);
    this.#open++;
    world.clock.after(0, () => this.#kit.down(node));
    world.clock.after(this.#random.between(...DOWN_MS), () => {
      this.#open--;
      if (!node.alive && node.part === "here") world.boot(node.index);
    });
  }

  /** Deferred, so that it does not run inside the commit of the step. */
  #loseOne(): void {
    this.#kit.later(0, () => loseDatabase(this.#kit));
  }

  /** Isolates one owner while the others acknowledge writes. */
  #someoneMisses(): void {
    const { world, workload } = this.#kit;
    const key = this.#random.pick([...world.ledger.keys.values()]);
    const [present = []] = key.moves.at(-1)?.writes ?? [];
    if (present.length < 2) return;
    const lone = this.#random.pick(present);
    const others = world.nodes.map(({ index }) => index).filter((index) => index !== lone);
    const forMs = this.#random.between(...MISSING_MS);
    this.#missed.add(key);
    world.count("an owner misses writes before a round");
    this.#cut([lone], others, forMs);
    for (let i = 0; i < MISSED_WRITES; i++) {
      world.clock.after(this.#random.between(0, forMs / 2), () => {
        const node = this.#aliveOf(others);
        const terms = this.#strictly(key);
        if (node !== null) workload.write({ kind: "put", key, node, known: null, terms });
      });
    }
    if (!this.#kit.over && this.#random.chance(LOSSES)) this.#loseOne();
  }

  /** Forces hints while a leaving node reports that it is empty. It must not accept any. */
  #writeToFallbacks(): void {
    const { world, workload } = this.#kit;
    const key = this.#random.pick([...world.ledger.keys.values()]);
    const lone = this.#random.pick(key.owners);
    const others = world.nodes.map(({ index }) => index).filter((index) => index !== lone);
    world.count("writes to fallbacks while a node leaves");
    this.#cut([lone], others, PARTING_MS);
    for (let i = 0; i < PARTING_WRITES; i++) {
      world.clock.after(this.#random.between(0, PARTING_MS), () => {
        const node = this.#aliveOf(others);
        const copies = copiesOf(key);
        const terms = { query: `w=${copies}&sloppy=true`, needed: copies, strict: false };
        if (node !== null) workload.write({ kind: "put", key, node, known: null, terms });
      });
    }
  }

  #readMissed(): void {
    const { world, workload } = this.#kit;
    for (const key of this.#missed) {
      for (let i = 0; i < PROBES; i++) {
        world.clock.after(this.#random.between(0, READS_WITHIN_MS), () => {
          const node = this.#aliveOf(key.owners);
          if (node !== null) workload.read({ key, node, terms: this.#strictly(key) });
        });
      }
    }
    this.#missed.clear();
  }

  /** Picks a key whose shard is moving, or was until this step. */
  #keyInTransfer({ version }: ActiveLayout): KeyState | null {
    const moving = [...this.#kit.world.ledger.keys.values()].filter(({ moves }) => {
      const at = moves.findIndex((sets) => sets.version === version);
      return [moves[at], moves[at - 1]].some((sets) => (sets?.writes.length ?? 0) > 1);
    });
    return moving.length === 0 ? null : this.#random.pick(moving);
  }

  #cutOff(key: KeyState, knows: number): void {
    const { world } = this.#kit;
    const before = key.moves.at(-2)?.reads ?? [];
    const asked = before.filter((owner) => owner !== knows);
    if (asked.length < majority(before.length)) return;
    const side = new Set<number>();
    while (side.size < majority(before.length)) side.add(this.#random.pick(asked));
    for (const { index } of world.present) {
      if (index === knows || key.owners.includes(index)) continue;
      if (this.#random.chance(0.3)) side.add(index);
    }
    const others = world.nodes.map(({ index }) => index).filter((index) => !side.has(index));
    const forMs = this.#random.between(...CUT_MS);
    world.count("cut at a step of a round");
    this.#left--;
    this.#cut([...side], others, forMs);
    for (let i = 0; i < PROBES; i++) {
      world.clock.after(this.#random.between(0, forMs), () => this.#probe(key, side, others));
    }
  }

  #cut(side: readonly number[], others: readonly number[], forMs: number): void {
    const { network, clock } = this.#kit.world;
    this.#kit.trace(`cut off at a step: ${side.join(" ")} for ${forMs}`);
    this.#open++;
    const links = side.flatMap((a) => others.flatMap((b) => [[a, b] as const, [b, a] as const]));
    for (const [from, to] of links) network.cut(from, to);
    clock.after(forMs, () => {
      this.#open--;
      for (const [from, to] of links) network.mend(from, to);
    });
  }

  #probe(key: KeyState, side: Iterable<number>, others: Iterable<number>): void {
    const { workload } = this.#kit;
    const terms = this.#strictly(key);
    const writer = this.#aliveOf(others);
    if (writer !== null) workload.write({ kind: "put", key, node: writer, known: null, terms });
    const reader = this.#aliveOf(side);
    if (reader !== null) workload.read({ key, node: reader, terms });
  }

  #strictly(key: KeyState): Terms {
    return { query: STRICT_READ, needed: majority(copiesOf(key)), strict: true };
  }

  #aliveOf(nodes: Iterable<number>): number | null {
    const alive = [...nodes].filter((index) => this.#kit.world.node(index).alive);
    return alive.length === 0 ? null : this.#random.pick(alive);
  }
}
