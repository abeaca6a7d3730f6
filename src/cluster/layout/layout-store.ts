/**
 * This node's layout document, and the durable marks that restrict the node across restarts: frozen, abstaining,
 * recovering. Every change is committed before the node acts on it.
 */

import { decode, encode } from "@msgpack/msgpack";
import { equalBytes } from "../../core/base/bytes.ts";
import type { ClusterId, NodeId } from "../../core/base/ids.ts";
import { type ActiveLayout, compileLayout, hasOwnersOf } from "../../core/layout/active-layout.ts";
import { CLUSTER_VERSION } from "../../core/layout/cluster-version.ts";
import type { LayoutDocument, NamespaceEntry } from "../../core/layout/layout.ts";
import { validateLayout } from "../../core/layout/layout-checks.ts";
import { legalSuccessor } from "../../core/layout/layout-successor.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Env } from "../../env/env.ts";
import { CLUSTER_VERSION_META, type MetaStore } from "../../env/meta-store.ts";
import { PeerError } from "../peers/wire/peer-channel.ts";
import { BadMessageError } from "../peers/wire/wire-read.ts";
import { decodeLayout, encodeLayout, layoutHash } from "./layout-codec.ts";

/** The newest document this node knows. */
export const DOCUMENT = "layout/document";
/** The cluster id. Present in a database that joined the cluster; absent in one that replaces a lost database. */
export const BELONGS = "cluster/id";
const FROZEN = "layout/frozen";
const ABSTAINS = "layout/abstains";
/** The version under which this node was notified that newcomers may follow (rebalance/layout-notice.ts). */
const SUCCEEDED = "layout/succeeded";
const UNFROZEN = "layout/unfrozen";
/** Present while this node may not act on its layout. */
const RECOVERING = "layout/recovering";
/** Above all versions: the node abstains until every storage member has responded. */
const UNTIL_REUNITED = Number.MAX_SAFE_INTEGER;

/**
 * What a whole-cluster restore writes to `meta`; null deletes. The nodes' backups differ in age. These marks keep a
 * majority with older backups from deciding again a version that the newest backup already has.
 */
export const REUNITING_META: ReadonlyMap<string, Uint8Array | null> = new Map([
  [RECOVERING, null],
  [ABSTAINS, encode(UNTIL_REUNITED)],
]);

/** A document with its encoding, and the hash that its successor names as parent. */
export interface AdoptedLayout {
  readonly document: LayoutDocument;
  readonly encoded: Uint8Array;
  readonly hash: string;
  readonly active: ActiveLayout;
  /** This node was removed from the cluster permanently. */
  readonly removesSelf: boolean;
}

export class LayoutStore {
  readonly #env: Env;
  readonly #meta: MetaStore;
  readonly #self: NodeId;
  readonly #isSuperseded: () => boolean;
  readonly #onAdopt: (adopted: AdoptedLayout) => void;
  #adopted: AdoptedLayout | undefined;
  #acting: ActiveLayout | undefined;
  #lacksNamespaces = false;
  #frozenThrough: number;
  #abstainsThrough: number;
  #unfrozenUnder: number;
  #succeededUnder: number;
  #recovering: boolean;
  #frozenSinceMs: number;

  /** @throws BadMessageError when the stored document cannot be read: the database is damaged. */
  constructor(
    env: Env,
    meta: MetaStore,
    self: NodeId,
    isSuperseded: () => boolean,
    onAdopt: (adopted: AdoptedLayout) => void,
  ) {
    this.#env = env;
    this.#meta = meta;
    this.#self = self;
    this.#isSuperseded = isSuperseded;
    this.#onAdopt = onAdopt;
    this.#frozenThrough = readMark(meta, FROZEN);
    this.#abstainsThrough = readMark(meta, ABSTAINS);
    this.#unfrozenUnder = readMark(meta, UNFROZEN);
    this.#succeededUnder = readMark(meta, SUCCEEDED);
    this.#recovering = readMark(meta, RECOVERING) > 0;
    this.#frozenSinceMs = env.clock.monotonicMs();
    const stored = meta.get(DOCUMENT);
    if (stored !== undefined) this.#adopted = this.#compile(decodeLayout(stored), stored);
    this.#acting = this.#adopted?.active;
  }

  /** The newest document that this node knows. A recovering node may not act on it. */
  known(): AdoptedLayout | undefined {
    return this.#adopted;
  }

  /** The document that this node may act on. Undefined while it is recovering, removed or superseded. */
  current(): AdoptedLayout | undefined {
    const mayNotAct = this.#recovering || this.isRemoved || this.#isSuperseded();
    return mayNotAct ? undefined : this.#adopted;
  }

  get isRemoved(): boolean {
    return this.#adopted?.removesSelf === true;
  }

  /**
   * The layout used to route keys. It differs from the known one only on a full disk: if a newer document cannot be
   * stored and moves no shard, the node uses it anyway, because responses count only under the same version. New
   * namespaces are left out, since their settings are missing. The cluster version stays the stored one. A document
   * that enables transactions in an existing namespace is used only once it is stored.
   */
  get acting(): ActiveLayout | undefined {
    return this.#acting;
  }

  /** True when `acting` leaves out new namespaces. */
  get lacksNamespaces(): boolean {
    return this.#lacksNamespaces;
  }

  get version(): number {
    return this.#adopted?.document.version ?? 0;
  }

  get generation(): number {
    return this.#adopted?.document.generation ?? 0;
  }

  isBehind(generation: number, version: number): boolean {
    if (generation !== this.generation) return generation > this.generation;
    return version > this.version;
  }

  clusterId(): ClusterId | undefined {
    return this.#adopted?.document.clusterId;
  }

  /** @throws BadMessageError; PeerError `wrong_cluster` */
  adoptEncoded(bytes: Uint8Array): boolean {
    // After a rebalance step, every request in flight is refused with the same document.
    const held = this.#adopted?.encoded;
    if (held !== undefined && equalBytes(held, bytes)) return false;
    return this.#take(decodeLayout(bytes), bytes.slice());
  }

  /** True if the document was newer and is now stored. @throws as adoptEncoded */
  adopt(document: LayoutDocument): boolean {
    this.#requireOwnCluster(document);
    if (!this.isBehind(document.generation, document.version)) return false;
    return this.#take(document, encodeLayout(document));
  }

  #requireOwnCluster(document: LayoutDocument): void {
    const own = this.#adopted?.document.clusterId;
    if (own === undefined || own === document.clusterId) return;
    throw new PeerError("refused", "wrong_cluster", "The layout belongs to another cluster");
  }

  #take(document: LayoutDocument, encoded: Uint8Array): boolean {
    this.#requireOwnCluster(document);
    if (!this.isBehind(document.generation, document.version)) return false;
    const isNext = document.version === this.version + 1 && document.generation === this.generation;
    const fault = isNext ? this.faultAsNext(document) : validateLayout(document);
    if (fault !== null) throw new BadMessageError(`Cannot adopt layout: ${fault}`);
    const adopted = this.#compile(document, encoded);
    this.#store(adopted);
    this.#adopted = adopted;
    this.#acting = adopted.active;
    this.#lacksNamespaces = false;
    this.#env.logger.info("layout-adopted", {
      version: document.version,
      members: document.members.length,
      formed: document.formed,
    });
    this.#onAdopt(adopted);
    return true;
  }

  /** @throws DiskFullError */
  #store(next: AdoptedLayout): void {
    try {
      storeWithLayout(this.#meta, DOCUMENT, next.encoded, next.document);
    } catch (error) {
      if (error instanceof DiskFullError) this.#keepUp(next);
      throw error;
    }
  }

  #keepUp({ active }: AdoptedLayout): void {
    const held = this.#adopted;
    // A member that is behind may send a document that is older than the one in `acting`.
    if (held === undefined || (this.#acting?.version ?? 0) >= active.version) return;
    const { document } = active;
    if (held.document.generation !== document.generation) return;
    if (!hasOwnersOf(active, held.active)) return;
    const { nextNamespaceId, clusterVersion } = held.document;
    const namespaces = document.namespaces.filter(({ id }) => id < nextNamespaceId);
    // After a restart it would hold intents in a namespace that its layout shows without transactions.
    const gainsTransactions = ({ id, transactions }: NamespaceEntry): boolean =>
      transactions !== held.active.namespaceById(id)?.transactions;
    if (namespaces.some(gainsTransactions)) return;
    this.#acting = compileLayout({ ...document, namespaces, nextNamespaceId, clusterVersion });
    this.#lacksNamespaces = namespaces.length < document.namespaces.length;
  }

  /** Why `next` is not a legal successor, or null if it is. */
  faultAsNext(next: LayoutDocument): string | null {
    const current = this.#adopted;
    if (current === undefined) return validateLayout(next);
    return legalSuccessor(current.document, next, current.hash);
  }

  #compile(document: LayoutDocument, encoded: Uint8Array): AdoptedLayout {
    return {
      document,
      encoded,
      hash: layoutHash(this.#env.crypto, encoded),
      active: compileLayout(document),
      removesSelf: document.removed.includes(this.#self),
    };
  }

  /** True if this node accepts no more writes under this document, because a newer one is being decided. */
  get frozen(): boolean {
    return this.#adopted !== undefined && this.#frozenThrough >= this.#adopted.document.version;
  }

  /** For how long this node has been frozen, by this process's clock. */
  frozenForMs(): number {
    return this.frozen ? this.#env.clock.monotonicMs() - this.#frozenSinceMs : 0;
  }

  /** Durable: a node that forgot this could accept a write that the next layout's owners never see. */
  freeze(throughVersion: number): void {
    if (this.#frozenThrough >= throughVersion) return;
    this.#meta.set(FROZEN, encode(throughVersion));
    this.#frozenThrough = throughVersion;
    this.#frozenSinceMs = this.#env.clock.monotonicMs();
  }

  /**
   * Durably vows not to freeze under the current document. That rules out any membership change that needs all members
   * frozen, even if another member has forgotten its own freeze. Returns false if this node is already frozen.
   * @throws DiskFullError
   */
  vowUnfrozen(): boolean {
    if (this.frozen) return false;
    if (this.vowedUnfrozen) return true;
    this.#meta.set(UNFROZEN, encode(this.version));
    this.#unfrozenUnder = this.version;
    return true;
  }

  get vowedUnfrozen(): boolean {
    return this.#adopted !== undefined && this.#unfrozenUnder === this.#adopted.document.version;
  }

  /** Durably notes that a newer layout may be decided without this node, so that it does not vouch for this one. */
  expectSuccessor(): void {
    if (this.expectsSuccessor) return;
    this.#meta.set(SUCCEEDED, encode(this.version));
    this.#succeededUnder = this.version;
  }

  get expectsSuccessor(): boolean {
    return this.#adopted !== undefined && this.#succeededUnder === this.version;
  }

  /** This node does not vote on any version up to this one, because it may have made a promise and forgotten it. */
  get abstainsThrough(): number {
    return this.#abstainsThrough;
  }

  /** True after a whole-cluster restore or after being superseded, until every storage member has responded. */
  get reuniting(): boolean {
    return this.#abstainsThrough === UNTIL_REUNITED;
  }

  get recovering(): boolean {
    return this.#recovering;
  }

  /** Durable before anything else happens, so that a crash does not end the recovery. */
  beginRecovery(): void {
    this.#meta.set(RECOVERING, encode(1));
    this.#recovering = true;
  }

  /**
   * For a superseded node. The other process may have made promises in its name, so this node abstains until every
   * storage member has responded. It still acts on its document, which is intact. Otherwise a cluster whose nodes were
   * all superseded for a while would never serve again.
   */
  beginReunion(): void {
    this.#meta.set(ABSTAINS, encode(UNTIL_REUNITED));
    this.#abstainsThrough = UNTIL_REUNITED;
  }

  /** The known document is confirmed as the newest. This node acts on it, and abstains through `abstainThrough`. */
  endRecovery(abstainThrough: number): void {
    this.#meta.set(ABSTAINS, encode(abstainThrough));
    this.#abstainsThrough = abstainThrough;
    this.#meta.delete(RECOVERING);
    this.#recovering = false;
  }
}

/** Stores a meta row that contains `document`. If the previous release cannot read that, it is locked out at once. */
export function storeWithLayout(
  meta: MetaStore,
  name: string,
  value: Uint8Array,
  document: LayoutDocument,
): void {
  const isFirst =
    document.clusterVersion === CLUSTER_VERSION && meta.get(CLUSTER_VERSION_META) === undefined;
  if (isFirst)
    meta.setAll(new Map<string, Uint8Array>([[CLUSTER_VERSION_META, encode(1)]]).set(name, value));
  else meta.set(name, value);
}

function readMark(meta: MetaStore, name: string): number {
  const bytes = meta.get(name);
  if (bytes === undefined) return 0;
  const value = decode(bytes);
  return typeof value === "number" ? value : 0;
}
