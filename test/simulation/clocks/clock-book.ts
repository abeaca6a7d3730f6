/**
 * The ground truth about clocks: which ones each node hears, and when those are wrong. The checkers ask it how far the
 * nodes' time can have been off during an interval. Times are true wall times, in ms since 1970.
 */
import { GOSSIP_TIMEOUT_MS } from "../../../src/cluster/members/cluster-limits.ts";
import { CLOCK_JUMP_HOLD_MS, CLOCK_SAMPLE_LIFE_MS } from "../../../src/cluster/time/time-limits.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";
import { CLOCK_JUMP_MIN_MS } from "../../../src/core/base/limits.ts";
import type { CausalRecord } from "../../../src/core/records/version.ts";
import type { Clock, Timer } from "../../../src/env/clock.ts";
import type { GyreNode } from "../../../src/node.ts";
import type { ExcuseName } from "../excuses.ts";
import type { Ledger } from "../ledger.ts";
import type { SimOptions } from "../options.ts";
import type { RingBook } from "../ring/ring-book.ts";
import type { SimNode } from "../sim-node.ts";
import {
  aloneAmong,
  type Deviation,
  deviationOf,
  type HeardClock,
  type MachineSample,
  type TimeErrors,
  votesOfMachine,
} from "./heard-clocks.ts";

/** The part of the world that this module needs. */
interface World {
  readonly options: SimOptions;
  readonly clock: Clock;
  readonly nodes: readonly SimNode[];
  readonly ledger: Pick<Ledger, "keys">;
  readonly ring?: Pick<RingBook, "newest"> | null;
  count(event: string): void;
  excuse(name: ExcuseName, operation: number | string): void;
}

/** Counters use the time of plain keys. So do the ids of watch, except that no stamp moves theirs. */
export type TimeKind = "atomic" | "plain" | "id";

/** The largest errors that any node's time can have had in an interval. */
export type ErrorsDuring = (fromMs: number, untilMs: number) => TimeErrors;

/** A time in which the clocks that one node heard did not change. */
interface Episode extends Deviation {
  /** Equal for equal deviations. */
  readonly name: string;
  readonly node: number;
  readonly fromMs: number;
  untilMs: number;
}

interface Sample extends HeardClock {
  readonly untilMs: number;
}

interface Listener {
  readonly samples: Map<SimNode, MachineSample>;
  wasMisled: boolean;
  /** The error of the node's own clock at the last review. */
  ownMs: number;
  /** Errors that the clock of a single node had before it was set back. The node may keep them for a while. */
  kept: Sample[];
  episode?: Episode;
  timer?: Timer;
}

/** A margin for rounding. */
const STEPS_MS = 10;
/** How far the manual lets a stamp move the time of plain keys and counters. */
const STAMP_LEAD_MAX_MS = 5_000;

export class ClockBook {
  readonly #world: World;
  /** The true wall time at which the run began. */
  readonly #zeroMs: number;
  readonly #listeners = new Map<SimNode, Listener>();
  /** When each node first started with its label. */
  readonly #labelledMs = new Map<SimNode, number>();
  readonly #episodes: Episode[] = [];
  #highestStampMs = 0;

  constructor(world: World) {
    this.#world = world;
    this.#zeroMs = world.clock.wallMs() - world.clock.monotonicMs();
    for (const node of world.nodes) node.onJump = () => this.#review(node);
  }

  /** The true wall time of a virtual time. */
  wallAt(atMs: number): number {
    return this.#zeroMs + atMs;
  }

  /** The errors of a right clock. They are the same after each restart, and for all nodes of a machine. */
  rightClockOf(index: number): { readonly skewMs: number; readonly driftPpm: number } {
    const { seed, skewMs, driftPpm } = this.#world.options;
    const within = (max: number, at: number): number =>
      ((Math.imul(at + seed, 0x9e3779b1) >>> 0) % (2 * max + 1)) - max;
    const machine = this.#world.nodes[index]?.machine.index ?? index;
    return { skewMs: within(skewMs, machine), driftPpm: within(driftPpm, machine + 1) };
  }

  /** Follows the samples of a new process. */
  booted(node: SimNode, { clocks }: Pick<GyreNode, "clocks">): void {
    const listener: Listener = {
      samples: new Map(),
      wasMisled: false,
      ownMs: node.jumpedMs,
      kept: [],
    };
    this.#listeners.set(node, listener);
    if (node.label !== undefined && !this.#labelledMs.has(node)) {
      this.#labelledMs.set(node, this.#world.clock.wallMs());
      for (const other of this.#listeners.keys()) this.#review(other);
    }
    const observe = clocks.observe.bind(clocks);
    clocks.observe = (id, wallMs, sentMs) => {
      const peer = this.#world.nodes.find((one) => one.id === id);
      const sample = peer && this.#sampleOf(peer, wallMs, this.wallAt(sentMs));
      if (peer && sample) {
        const hasLabel = this.wallAt(sentMs) >= (this.#labelledMs.get(peer) ?? Infinity);
        listener.samples.set(peer, { ...sample, hasLabel });
        const balance = this.#heardBy(node).reduce(
          (sum, one) => sum + (one.wrongByMs === 0 ? -1 : 1),
          0,
        );
        if (balance !== 0) listener.wasMisled = balance > 0;
      }
      this.#review(node);
      observe(id, wallMs, sentMs);
    };
    this.#review(node);
  }

  crashed(node: SimNode): void {
    const episode = this.#listeners.get(node)?.episode;
    if (episode) episode.untilMs = this.#world.clock.wallMs();
    this.#listeners.delete(node);
  }

  /** Notes the stamps in a record of a plain key or a counter. */
  stamped({ siblings }: CausalRecord): void {
    for (const { stamp } of siblings)
      this.#highestStampMs = Math.max(this.#highestStampMs, stamp / 1_000);
  }

  /** The errors that the promise allows. With `excuses` also those beyond it, whose names are added there. */
  errors(kind: TimeKind, excuses: Set<ExcuseName> | null): ErrorsDuring {
    return (fromMs, untilMs) => {
      const found = { endAheadMs: 0, endBehindMs: 0, startAheadMs: 0, startBehindMs: 0 };
      for (const episode of this.#episodes) {
        if (episode.fromMs > untilMs) break;
        if (episode.untilMs < fromMs) continue;
        const excuse = excuses && this.#excuseOf(episode, kind);
        if (excuse) excuses?.add(excuse);
        for (const name of ERROR_NAMES) {
          found[name] = Math.max(found[name], (excuse ? episode.excused : episode.promised)[name]);
        }
      }
      const leadMs = kind === "plain" ? this.#stampLeadMs(untilMs, excuses) : 0;
      const lead = (ms: number) => Math.max(ms, Math.min(leadMs, ms + STAMP_LEAD_MAX_MS));
      const { aheadMs, behindMs } = this.#rightErrors(untilMs);
      return {
        endAheadMs: aheadMs + lead(found.endAheadMs),
        endBehindMs: behindMs + found.endBehindMs,
        startAheadMs: aheadMs + lead(found.startAheadMs),
        startBehindMs: behindMs + found.startBehindMs,
      };
    };
  }

  /**
   * True if the claim about the time holds whatever the clocks did. If only clocks beyond the promise
   * keep it from holding, the operation counts as excused.
   */
  ensures(
    operation: number | string,
    claim: (during: ErrorsDuring) => boolean,
    kind: TimeKind = "plain",
  ): boolean {
    const excuses = new Set<ExcuseName>();
    if (claim(this.errors(kind, excuses))) return true;
    if (excuses.size > 0 && claim(this.errors(kind, null))) {
      for (const name of excuses) this.#world.excuse(name, operation);
    }
    return false;
  }

  /** True if no node's time of plain keys has reached `endMs` in the interval. */
  isAhead(operation: number | string, endMs: number, fromMs: number, untilMs: number): boolean {
    return this.ensures(
      operation,
      (during) => untilMs + during(fromMs, untilMs).endAheadMs < endMs,
    );
  }

  /** True if every node's time of plain keys was past `endMs` throughout the interval. */
  isPast(operation: number | string, endMs: number, fromMs: number, untilMs: number): boolean {
    return this.ensures(
      operation,
      (during) => fromMs - during(fromMs, untilMs).endBehindMs > endMs,
    );
  }

  /** The last moment at which some node's time of atomic keys can be before `endMs`. */
  lastBefore(endMs: number, excuses: Set<ExcuseName> | null): number {
    const rightMs = endMs + this.#rightErrors(this.#world.clock.wallMs()).behindMs;
    let lastMs = rightMs;
    for (const episode of this.#episodes) {
      const excuse = excuses && this.#excuseOf(episode, "atomic");
      const behindMs = (excuse ? episode.excused : episode.promised).endBehindMs;
      const untilMs = Math.min(episode.untilMs, rightMs + behindMs);
      if (untilMs < episode.fromMs || untilMs <= lastMs) continue;
      lastMs = untilMs;
      if (excuse) excuses?.add(excuse);
    }
    return lastMs;
  }

  /** A node that hears no other clock does not use its own for an atomic key, unless its machine has most owners. */
  #excuseOf({ excuse, node }: Episode, kind: TimeKind): ExcuseName | null {
    if (kind !== "atomic" || excuse !== "no other clock") return excuse;
    const { nodes } = this.#world;
    const isHere = (owner: number): boolean => isLocal(nodes[node], nodes[owner]?.id);
    const hadMostOwners = [...this.#world.ledger.keys.values()]
      .flatMap(({ owners, moves }) => [owners, ...moves.flatMap(({ writes }) => writes)])
      .some((owners) => 2 * owners.filter(isHere).length > owners.length);
    return hadMostOwners ? "most clocks wrong" : null;
  }

  /** How far the stamps that were issued until `atMs` can be ahead then. */
  #stampLeadMs(atMs: number, excuses: Set<ExcuseName> | null): number {
    let [promisedMs, excusedMs] = [0, 0];
    for (const { fromMs, untilMs, promised, excused, excuse } of this.#episodes) {
      if (fromMs > atMs) break;
      const sinceMs = Math.max(0, atMs - untilMs);
      promisedMs = Math.max(promisedMs, promised.endAheadMs - sinceMs);
      if (excuse === null) continue;
      // A node's hybrid clock keeps a small lead by itself. A large one lasts only in the stamps of writes.
      const isKept = excused.startAheadMs <= 2 * CLOCK_JUMP_MIN_MS;
      const writtenMs = isKept ? Infinity : this.#highestStampMs - atMs;
      excusedMs = Math.max(excusedMs, Math.min(excused.startAheadMs - sinceMs, writtenMs));
    }
    if (excuses === null || excusedMs <= promisedMs) return promisedMs;
    excuses.add("stamp from the future");
    return excusedMs;
  }

  /** The largest errors that a right clock has had until then. */
  #rightErrors(atMs: number): { readonly aheadMs: number; readonly behindMs: number } {
    const errors = this.#world.nodes.flatMap(({ index }) => [
      this.#rightErrorMs(index, this.#zeroMs),
      this.#rightErrorMs(index, atMs),
    ]);
    return { aheadMs: STEPS_MS + Math.max(...errors), behindMs: STEPS_MS - Math.min(...errors) };
  }

  #rightErrorMs(index: number, atMs: number): number {
    const { skewMs, driftPpm } = this.rightClockOf(index);
    return skewMs + (driftPpm * (atMs - this.#zeroMs)) / 1_000_000;
  }

  /** Null if the round trip is too slow to count. */
  #sampleOf(peer: SimNode, wallMs: number, sentMs: number): Sample | null {
    const nowMs = this.#world.clock.wallMs();
    const widthMs = nowMs - sentMs;
    if (widthMs > GOSSIP_TIMEOUT_MS) return null;
    // The peer read its clock at some moment of the round trip.
    const readMs = wallMs - this.#rightErrorMs(peer.index, nowMs);
    const offMs = readMs - Math.min(Math.max(readMs, sentMs), nowMs);
    const wrongByMs = Math.abs(offMs) > STEPS_MS / 2 ? offMs : 0;
    return { wrongByMs, widthMs, untilMs: nowMs + CLOCK_SAMPLE_LIFE_MS };
  }

  /** One clock for each labelled machine, and for each node without a label. */
  #heardBy(node: SimNode): Sample[] {
    const nowMs = this.#world.clock.wallMs();
    const samples = [...(this.#listeners.get(node)?.samples ?? [])];
    const own = { wrongByMs: node.jumpedMs, widthMs: 0, untilMs: Infinity, hasLabel: true };
    const heard = [[node, own] as const, ...samples.filter(([, { untilMs }]) => untilMs > nowMs)];
    const byMachine = Map.groupBy(heard, ([peer]) => peer.label ?? peer);
    return [...byMachine.values()].flatMap((group) => votesOfMachine(group.map(([, one]) => one)));
  }

  #keptBy(node: SimNode, listener: Listener): readonly Sample[] {
    const { clock, nodes, ring } = this.#world;
    const nowMs = clock.wallMs();
    const members = ring?.newest?.document.members ?? nodes;
    const isAlone = members.length === 1 || members.every(({ id }) => isLocal(node, id));
    if (isAlone && listener.ownMs !== 0 && node.jumpedMs < listener.ownMs) {
      // The hold begins when the node next reads its clock, which it does at least once in each round of gossip.
      const untilMs = nowMs + CLOCK_JUMP_HOLD_MS + this.#world.options.gossipIntervalMs;
      listener.kept.push({ wrongByMs: listener.ownMs, widthMs: 0, untilMs });
    }
    listener.ownMs = node.jumpedMs;
    listener.kept = listener.kept.filter(({ untilMs }) => untilMs > nowMs);
    return listener.kept;
  }

  /** Begins a new episode if the clocks that the node hears have changed. */
  #review(node: SimNode): void {
    const listener = this.#listeners.get(node);
    if (listener === undefined) return;
    const { clock } = this.#world;
    const nowMs = clock.wallMs();
    const heard = this.#heardBy(node);
    const isAnyWrong = heard.some(({ wrongByMs }) => wrongByMs !== 0);
    listener.timer?.cancel();
    const kept = this.#keptBy(node, listener);
    if ((isAnyWrong && heard.length > 1) || kept.length > 0) {
      const nextMs = Math.min(...[...heard, ...kept].map(({ untilMs }) => untilMs));
      listener.timer = clock.after(Math.ceil(nextMs - nowMs), () => this.#review(node));
    }
    const deviation =
      heard.length === 1 && kept.length > 0
        ? aloneAmong([...heard, ...kept])
        : deviationOf(heard, listener.wasMisled);
    const name = JSON.stringify(deviation);
    if (name === listener.episode?.name) return;
    if (listener.episode) listener.episode.untilMs = nowMs;
    if (isAnyWrong) this.#world.count(`clocks heard: ${deviation.excuse ?? "a minority wrong"}`);
    listener.episode = { ...deviation, name, node: node.index, fromMs: nowMs, untilMs: Infinity };
    this.#episodes.push(listener.episode);
  }
}

/** True for the node itself, and for those that run with its label. */
function isLocal(node: SimNode | undefined, id: NodeId | undefined): boolean {
  const other = node?.machine.nodes.find((one) => one.id === id);
  return other === node || (other?.label !== undefined && other.label === node?.label);
}

const ERROR_NAMES = ["endAheadMs", "endBehindMs", "startAheadMs", "startBehindMs"] as const;
