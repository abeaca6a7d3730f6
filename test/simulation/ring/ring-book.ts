/** Tracks each key's owners over time, from the layouts that the nodes store. */
import { decodeLayout } from "../../../src/cluster/layout/layout-codec.ts";
import { utf8Decode } from "../../../src/core/base/bytes.ts";
import type { Hasher } from "../../../src/core/base/hasher.ts";
import { type NodeId, parseNamespaceId } from "../../../src/core/base/ids.ts";
import { makeKey } from "../../../src/core/base/key.ts";
import { type ActiveLayout, compileLayout } from "../../../src/core/layout/active-layout.ts";
import { isSameSet } from "../../../src/core/layout/shard-owners.ts";
import { stayingMembers } from "../../../src/core/layout/staying.ts";
import { chooseVoters } from "../../../src/core/layout/voters.ts";
import { routeOf } from "../../../src/replication/routing/route.ts";
import type { Report } from "../checkers/report.ts";
import type { KeyState } from "../key-state.ts";
import type { Ledger } from "../ledger.ts";
import { labelsIn } from "../machines/labels.ts";
import type { SimNode } from "../sim-node.ts";
import { majority } from "../terms.ts";
import type { OwnerSets } from "./owner-sets.ts";

export const LAYOUT_META = "layout/document";

export interface RingBookParts {
  readonly ledger: Ledger;
  readonly nodes: readonly SimNode[];
  readonly hasher: Hasher;
  readonly nowMs: () => number;
  readonly count: (event: string) => void;
  readonly trace: (text: string) => void;
  readonly report: Report;
  readonly onNewest: (layout: ActiveLayout, before: ActiveLayout | null) => void;
  /** Called when a key's shard begins to move, before any node has copied from it. */
  readonly onMoves: (key: KeyState, newOwners: readonly number[]) => void;
}

export class RingBook {
  readonly #parts: RingBookParts;
  readonly #layouts = new Map<number, ActiveLayout>();
  /** By node: the layout version that it uses. */
  readonly #versions = new Map<number, number>();
  /** By node: until when it was the only member of its layout. */
  readonly #aloneUntilMs = new Map<number, number>();
  #newest: ActiveLayout | null = null;
  /** Called with each newly decided layout, and the first node that knows it. */
  onStep: (layout: ActiveLayout, knows: number) => void = () => undefined;

  constructor(parts: RingBookParts) {
    this.#parts = parts;
  }

  get newest(): ActiveLayout | null {
    return this.#newest;
  }

  versionOf(node: number): number {
    return this.#versions.get(node) ?? 0;
  }

  /**
   * Rereads a node's layout. Called when the node stores one, and when it starts, because a lost disk or a failed
   * commit may have undone the last one.
   */
  refresh(node: number): void {
    if (this.#isAlone(node)) this.#aloneUntilMs.set(node, this.#parts.nowMs());
    const stored = this.#parts.nodes[node]?.disk.meta(LAYOUT_META);
    if (stored === undefined) this.#versions.delete(node);
    else {
      const document = decodeLayout(stored);
      this.#versions.set(node, document.version);
      if (!this.#layouts.has(document.version)) this.#learn(compileLayout(document), node);
    }
    for (const key of this.#parts.ledger.keys.values()) this.#follow(key);
  }

  /** Recomputes all owners once the namespace ids are known. REQUIRES: nothing was written yet. */
  placeKeys(): void {
    for (const key of this.#parts.ledger.keys.values()) {
      key.moves.length = 0;
      for (const layout of this.#layouts.values()) this.#move(key, layout);
      this.#follow(key);
    }
  }

  /** The current voters. Unless a round is copying, also the next ones, because their step may be half decided. */
  voterSets(): readonly (readonly number[])[] {
    const document = this.#newest?.document;
    if (document === undefined) return [[]];
    const sets = [document.voters];
    if (document.change !== null && document.change.round?.phase !== "copying") {
      const staying = stayingMembers(document);
      const next = chooseVoters(staying, document.voters);
      sets.push(next);
      // The choice of a sole voter depends on which nodes can vote at that moment (seed 226950).
      if (next.length === 1 && !isSameSet(next, document.voters))
        sets.push(...staying.filter(({ role }) => role === "storage").map(({ id }) => [id]));
    }
    return sets.map((set) => set.map((id) => this.indexOf(id)));
  }

  /** True if these nodes are a majority of some shard's owners, under the layout of node `judge`. */
  haveMajority(nodes: ReadonlySet<number>, judge: number): boolean {
    const { assignments = {} } = this.#layouts.get(this.versionOf(judge))?.document ?? {};
    return Object.values(assignments)
      .flat()
      .some(
        (owners) =>
          owners.filter((id) => nodes.has(this.indexOf(id))).length >= majority(owners.length),
      );
  }

  wasMember(id: NodeId): boolean {
    return [...this.#layouts.values()].some((layout) => layout.member(id) !== undefined);
  }

  wasAloneSince(node: number, sinceMs: number): boolean {
    return this.#isAlone(node) || (this.#aloneUntilMs.get(node) ?? -1) >= sinceMs;
  }

  #isAlone(node: number): boolean {
    const members = this.#layouts.get(this.versionOf(node))?.document.members ?? [];
    return members.length === 1 && members[0]?.id === this.#parts.nodes[node]?.id;
  }

  indexOf(id: NodeId): number {
    return this.#parts.nodes.findIndex((node) => node.id === id);
  }

  #learn(layout: ActiveLayout, knows: number): void {
    const { ledger, count, trace } = this.#parts;
    this.#layouts.set(layout.version, layout);
    const { members, voters, change } = layout.document;
    const phase = change?.round?.phase ?? "rests";
    trace(`ring ${layout.version} ${phase} members=${members.length} electors=${voters.length}`);
    count(`ring ${phase}`);
    for (const key of ledger.keys.values()) this.#move(key, layout);
    if (layout.version < (this.#newest?.version ?? 0)) return;
    for (const { id } of this.#newest?.document.members ?? []) {
      if (layout.member(id) === undefined) this.#judgeRemoved(this.indexOf(id));
    }
    const before = this.#newest;
    this.#newest = layout;
    this.#parts.onNewest(layout, before);
    this.onStep(layout, knows);
  }

  /** A live node must have handed over all its rows before it is removed. */
  #judgeRemoved(index: number): void {
    const { nodes, count, report } = this.#parts;
    count("member removed");
    const node = nodes[index];
    if (node?.part !== "here") return;
    const left = [...node.disk.rows(), ...node.disk.sideRows()];
    if (left.length === 0) return;
    const keys = left.map(({ key }) => utf8Decode(key)).join(" ");
    report("custody", `node ${index} is removed from the ring, and still holds ${keys}`);
  }

  #move(key: KeyState, layout: ActiveLayout): void {
    const coreKey = makeKey(this.#parts.hasher, parseNamespaceId(key.namespace), key.name);
    const owners = routeOf(layout, coreKey)?.owners;
    if (owners === undefined) return;
    const indexes = (ids: readonly NodeId[]): number[] => ids.map((id) => this.indexOf(id));
    const sets: OwnerSets = {
      version: layout.version,
      writes: owners.writes.map(indexes),
      reads: indexes(owners.reads),
      all: indexes(owners.all),
      labels: labelsIn(layout.document, this.#parts.nodes),
      actors: new Set(),
      endMs: Number.POSITIVE_INFINITY,
    };
    // A node may adopt an older document than others have by then.
    const later = key.moves.findIndex(({ version }) => version > layout.version);
    const at = later < 0 ? key.moves.length : later;
    const before = key.moves[at - 1];
    key.moves.splice(at, 0, sets);
    key.owners = key.moves.at(-1)?.all ?? [];
    const [present = [], next] = sets.writes;
    if (next === undefined || before === undefined || before.writes.length > 1) return;
    const newOwners = next.filter((node) => !present.includes(node));
    this.#parts.onMoves(key, newOwners);
  }

  /** Updates which layouts are in use. A layout ends when all nodes but the dead ones use a newer one. */
  #follow(key: KeyState): void {
    const { nodes, nowMs } = this.#parts;
    for (const { actors } of key.moves) actors.clear();
    for (const [node, version] of this.#versions) {
      if (nodes[node]?.part === "gone") continue;
      key.moves.findLast((sets) => sets.version <= version)?.actors.add(node);
    }
    const oldest = key.moves.findIndex(({ actors }) => actors.size > 0);
    for (const [at, sets] of key.moves.entries()) {
      if (at >= oldest) sets.endMs = Number.POSITIVE_INFINITY;
      else if (sets.endMs === Number.POSITIVE_INFINITY) sets.endMs = nowMs();
    }
  }
}
