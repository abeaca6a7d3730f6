/** The replicated map of access tokens, and whether requests need one. */
import { encode } from "@msgpack/msgpack";
import type { Grant } from "../../core/access/permit.ts";
import { assert } from "../../core/base/assert.ts";
import { equalBytes, utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { TOKENS_MAX } from "../../core/base/limits.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { ClusterOptions } from "../layout/cluster-options.ts";
import { ACCESS_DIGEST_BYTES, VOTER_REQUEST } from "../members/cluster-limits.ts";
import { call, controlMessage } from "../peers/wire/control-message.ts";
import {
  bytes,
  checked,
  coded,
  type Decoded,
  flag,
  int,
  list,
  optional,
  ordinal,
  struct,
  text,
  wireStruct,
} from "../peers/wire/wire-struct.ts";
import { ReplicatedMap } from "../replicated/replicated-map.ts";
import type { Openness, TokenContent, TokenView } from "./client-access.ts";
import { ALL_IDS, firstPage, type IdRange, PAGE_ROWS_MAX, type Page } from "./token-pages.ts";
import {
  addsTo,
  decodeContent,
  decodeRow,
  encodeRow,
  evictedOf,
  mergeRows,
  type TokenRow,
} from "./token-row.ts";

/** Prefix of the token id. */
export const TOKEN_META = "access/token/";
/** An index into OPENNESS, followed by INCOMPLETE while this node may lack tokens. Every start stores it. */
export const OPENNESS_META = "access/openness";
/** Later values win a merge, so a cluster that a token has closed stays closed. */
const OPENNESS: readonly Openness[] = ["unknown", "open", "closed"];
export const OPENNESS_OPEN = new Uint8Array([1]);
const INCOMPLETE = 1;
/** The latest expiry of a token that any node has evicted. */
const EVICTED_META = "access/evicted";

/** Rows are compared and sent by the first digit of their ids. */
const PARTS = 16;
/** Requests no rows. */
const NO_PART = PARTS;
/** Rows of a message. Below cluster version 9, a whole part must fit. */
const ROWS_MAX = 2 * TOKENS_MAX;
const ID = text(16);

type TokensRequest = Decoded<typeof TOKENS.request>;
type TokensResponse = Readonly<ReturnType<typeof TOKENS.response.decode>>;

const SHARED_FIELDS = {
  openness: ordinal(OPENNESS),
  rows: list(coded(encodeRow, decodeRow), ROWS_MAX),
};

/** Stores its tokens one by one. */
export const TOKENS = controlMessage({
  id: 26,
  name: "tokens",
  onDiskFull: "maybe-stored",
  request: wireStruct({
    ...SHARED_FIELDS,
    part: int(0, NO_PART),
    // Omitted for the whole part.
    range: optional(struct({ from: ID, until: ID })),
  }),
  response: wireStruct({
    openness: SHARED_FIELDS.openness,
    sums: checked(
      list(bytes(ACCESS_DIGEST_BYTES), PARTS),
      (all) => all.length === PARTS,
      "one for each part",
    ),
    rows: SHARED_FIELDS.rows,
    mayLackTokens: flag,
    // Omitted before the first eviction, unless `nextId` follows.
    evictedUntilMs: optional(int(0)),
    // Omitted if `rows` reaches the end of the range.
    nextId: optional(ID),
  }),
});

export interface AccessParts extends Pick<ClusterOptions, "env" | "meta" | "channel"> {
  /** Only programs on this machine can reach this node. */
  readonly loopbackOnly: boolean;
  /** This database joined its cluster under a version without tokens, so the cluster was open. */
  readonly isReleased: boolean;
  readonly isInCluster: () => boolean;
  /** Undefined while this node has no layout. */
  readonly otherMembers: () => readonly NodeId[] | undefined;
  readonly confirmedWallMs: () => number | null;
  /** Whether every member can sync a part in pages. */
  readonly syncsInPages: () => boolean;
}

interface Known extends TokenView {
  readonly row: TokenRow;
}

export class AccessStore {
  readonly #parts: AccessParts;
  readonly #map: ReplicatedMap<string, TokenRow>;
  /** The rows of the map, decoded. */
  readonly #tokens = new Map<string, Known>();
  /** For each part, the XOR of its rows' hashes. */
  readonly #sums = Array.from({ length: PARTS }, () => new Uint8Array(ACCESS_DIGEST_BYTES));
  #openness: Openness;
  #isIncomplete: boolean;
  #evictedMs: number;
  #unrevokedCount = 0;
  /** Members whose tokens this node has fetched, but which were incomplete too. */
  readonly #fetchedFrom = new Set<NodeId>();
  version = 0;

  constructor(parts: AccessParts) {
    const { meta, isReleased } = parts;
    this.#parts = parts;
    this.#map = new ReplicatedMap(parts, {
      prefix: TOKEN_META,
      keyOf: (row) => row.id,
      encode: encodeRow,
      decode: decodeRow,
      onUnreadable: (name, error) =>
        parts.env.logger.error("token-unreadable", { name, error: String(error) }),
      merge: mergeRows,
      addsTo,
      summary: () => [this.#opennessNumber, ...this.#sums],
      digestBytes: ACCESS_DIGEST_BYTES,
      onChange: (before, after) => this.#index(before, after),
    });
    this.#evictedMs = Number(utf8Decode(meta.get(EVICTED_META) ?? new Uint8Array(0))) || 0;
    const [stored, mark] = meta.get(OPENNESS_META) ?? [];
    this.#openness = OPENNESS[stored ?? 0] ?? "unknown";
    // A value stored before this node joined a cluster does not apply to that cluster.
    if (!parts.isInCluster()) this.#openness = "unknown";
    else if (stored === undefined && isReleased) this.#openness = "open";
    this.#isIncomplete = this.#openness === "closed" && mark === INCOMPLETE;
    if (OPENNESS[stored ?? -1] !== this.#openness) this.#tryToStore();
  }

  /** A full disk is harmless here: the next start arrives at the same value. */
  #tryToStore(): void {
    try {
      this.#store(this.#openness, this.#isIncomplete);
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      this.#parts.env.logger.warn("openness-not-stored", { reason: error.message });
    }
  }

  /** A node that is in no cluster has nothing to protect. */
  openness(): Openness {
    const { loopbackOnly, isInCluster } = this.#parts;
    const openness = this.#openness === "unknown" && !isInCluster() ? "open" : this.#openness;
    return openness === "open" && !loopbackOnly ? "closed" : openness;
  }

  /** Call before creating the cluster. Otherwise a crash in between would make the database look `isReleased`. */
  found(): void {
    this.#store(this.#parts.loopbackOnly ? "open" : "closed", false);
  }

  /** See ClientAccess. Once no member is left to ask, as after a restore into a new cluster, no token can arrive. */
  get isIncomplete(): boolean {
    if (!this.#isIncomplete) return false;
    return this.#parts.otherMembers()?.some((node) => !this.#fetchedFrom.has(node)) ?? true;
  }

  get #mayLackTokens(): boolean {
    return this.#openness === "unknown" || this.isIncomplete;
  }

  get count(): number {
    return this.#tokens.size;
  }

  find(id: string): TokenView | undefined {
    return this.#tokens.get(id);
  }

  rowOf(id: string): TokenRow | undefined {
    return this.#map.get(id);
  }

  all(): readonly TokenView[] {
    return [...this.#tokens.values()].sort(
      (a, b) => a.createdAtMs - b.createdAtMs || (a.id < b.id ? -1 : 1),
    );
  }

  /** Those of all tokens that are not revoked. Null if this node may lack some, or does not understand them. */
  grants(): readonly Grant[] | null {
    const tokens = [...this.#tokens.values()].filter(({ isRevoked }) => !isRevoked);
    if (this.#mayLackTokens || tokens.some(({ grants }) => grants === null)) return null;
    return tokens.flatMap(({ grants }) => grants ?? []);
  }

  /** Revoked tokens take no room. Their rows stay, because only a row keeps a stale copy from reviving its token. */
  hasRoomFor(rows: readonly TokenRow[]): boolean {
    const added = rows.filter(({ id }) => !this.#tokens.has(id));
    const needed = countUnrevoked(added);
    const count = this.#unrevokedCount + needed;
    if (needed === 0 || count <= TOKENS_MAX) return true;
    return count - countUnrevoked(this.#evictedWith(added)) <= TOKENS_MAX;
  }

  /** Only a confirmed clock makes room, because one that is far ahead would evict valid tokens. */
  #evictedWith(rows: readonly TokenRow[]): readonly Known[] {
    if (this.count + rows.length <= TOKENS_MAX) return [];
    const tokens = new Map(this.#tokens);
    for (const row of rows) tokens.set(row.id, { ...this.#contentOf(row), ...row, row });
    return evictedOf([...tokens.values()], this.#parts.confirmedWallMs() ?? 0, this.#evictedMs);
  }

  #noteEvicted(untilMs: number): void {
    if (untilMs <= this.#evictedMs) return;
    this.#parts.meta.set(EVICTED_META, utf8Encode(String(untilMs)));
    this.#evictedMs = untilMs;
  }

  /** Merges rows into the store atomically. @throws DiskFullError */
  take(rows: readonly TokenRow[]): void {
    const changed = this.#map.changesFrom(rows);
    const evicted = this.#evictedWith([...changed.values()]);
    this.#noteEvicted(evicted.at(-1)?.expiresAtMs ?? 0);
    // Revoked in the same commit, so that none is valid while its deletion is outstanding.
    for (const { row } of evicted)
      if (!row.isRevoked) changed.set(row.id, { ...row, isRevoked: true });
    if (changed.size > 0) this.#store("closed", this.#mayLackTokens, [...changed.values()]);
    try {
      if (evicted.length > 0) this.#map.delete(evicted.map(({ id }) => id));
    } catch (error) {
      // The rows are stored, and the next merge deletes the rest.
      if (!(error instanceof DiskFullError)) throw error;
    }
  }

  /** Two nodes have the same digest if they have the same tokens and the same openness. */
  digest(): Uint8Array {
    return this.#map.digest();
  }

  /**
   * Handles `tokens`. Merges the received rows, and returns the rows of `part` that the sender lacks or that differ.
   * @throws DiskFullError
   */
  respond(request: TokensRequest): TokensResponse {
    const { rows, part, range = ALL_IDS } = request;
    this.#mergeOpenness(request.openness);
    this.take(rows);
    const news = this.#pageOf(part === NO_PART ? [] : this.#map.newsFor(rows, isIn(part, range)));
    const omitsEvicted = this.#evictedMs === 0 && news.nextId === undefined;
    return {
      openness: this.#openness,
      sums: this.#sums,
      rows: news.rows,
      mayLackTokens: this.#mayLackTokens,
      evictedUntilMs: omitsEvicted ? undefined : this.#evictedMs,
      nextId: news.nextId,
    };
  }

  #pageOf(rows: readonly TokenRow[]): Page {
    const isCut = rows.length > PAGE_ROWS_MAX && this.#parts.syncsInPages();
    return isCut ? firstPage(rows) : { rows, nextId: undefined };
  }

  /** Pushes rows to a member. @throws PeerError */
  async send(node: NodeId, rows: readonly TokenRow[]): Promise<void> {
    await this.#ask(node, rows, NO_PART);
  }

  /** Syncs in both directions. @throws PeerError; DiskFullError */
  async exchange(node: NodeId): Promise<void> {
    const response = await this.#ask(node, [], NO_PART);

    const differing = this.#sums.flatMap((sum, part) =>
      equalBytes(sum, response.sums[part] as Uint8Array) ? [] : [part],
    );
    await Promise.all(differing.map((part) => this.#exchangePart(node, part)));
    if (!this.#isIncomplete) return;
    this.#fetchedFrom.add(node);
    // Two new members must not take each other's tokens for all.
    if (response.mayLackTokens && this.isIncomplete) return;
    this.#isIncomplete = false;
    this.#tryToStore();
  }

  async #exchangePart(node: NodeId, part: number): Promise<void> {
    let from: string | undefined = ALL_IDS.from;
    while (from !== undefined) {
      const own = this.#pageOf(this.#map.rows(isIn(part, { ...ALL_IDS, from })));
      const isWhole = from === ALL_IDS.from && own.nextId === undefined;
      const range = isWhole ? undefined : { from, until: own.nextId ?? ALL_IDS.until };
      const response = await this.#ask(node, own.rows, part, range);
      this.take(response.rows);
      from = response.nextId ?? own.nextId;
    }
  }

  async #ask(
    node: NodeId,
    rows: readonly TokenRow[],
    part: number,
    range?: IdRange,
  ): Promise<TokensResponse> {
    const request = { openness: this.#openness, rows, part, range };
    const response = await call(this.#parts.channel, node, TOKENS, request, VOTER_REQUEST);
    this.#mergeOpenness(response.openness);
    this.#noteEvicted(response.evictedUntilMs ?? 0);
    return response;
  }

  #mergeOpenness(openness: Openness): void {
    if (OPENNESS.indexOf(openness) <= this.#opennessNumber) return;
    this.#store(openness, openness === "closed" && this.#mayLackTokens);
  }

  get #opennessNumber(): number {
    return OPENNESS.indexOf(this.#openness);
  }

  #store(openness: Openness, isIncomplete: boolean, rows: readonly TokenRow[] = []): void {
    const state = Uint8Array.of(OPENNESS.indexOf(openness), ...(isIncomplete ? [INCOMPLETE] : []));
    this.#map.store(rows, new Map([[OPENNESS_META, state]]));
    this.#openness = openness;
    this.#isIncomplete = isIncomplete;
    this.version++;
  }

  #index(before: TokenRow | undefined, row: TokenRow | undefined): void {
    this.#toggle(before);
    this.#toggle(row);
    if (before?.isRevoked === false) this.#unrevokedCount--;
    if (row?.isRevoked === false) this.#unrevokedCount++;
    if (row !== undefined) {
      const { id, isRevoked } = row;
      this.#tokens.set(id, { ...this.#contentOf(row), id, isRevoked, row });
    } else if (before !== undefined) this.#tokens.delete(before.id);
  }

  #toggle(row: TokenRow | undefined): void {
    if (row === undefined) return;
    const sum = this.#sums[partOf(row.id)];
    assert(sum !== undefined, "ids begin with a hex digit");
    const hash = this.#parts.env.crypto.sha256(encode(encodeRow(row)));
    for (let i = 0; i < sum.length; i++) sum[i] = (sum[i] ?? 0) ^ (hash[i] ?? 0);
  }

  #contentOf(row: TokenRow): TokenContent {
    try {
      return decodeContent(row.body);
    } catch (error) {
      this.#parts.env.logger.warn("token-not-understood", { id: row.id, error: String(error) });
      // No secret has an empty hash.
      const digest = new Uint8Array(0);
      return { digest, name: "", createdAtMs: 0, expiresAtMs: 0, grants: null };
    }
  }
}

function partOf(id: string): number {
  return Number.parseInt(id.slice(0, 1), 16);
}

function isIn(part: number, { from, until }: IdRange): (id: string) => boolean {
  return (id) => partOf(id) === part && id >= from && id < until;
}

function countUnrevoked(tokens: readonly Pick<TokenRow, "isRevoked">[]): number {
  return tokens.filter(({ isRevoked }) => !isRevoked).length;
}
