/** Access tokens for the HTTP layer: the local store, plus the propagation of each change to the members. */
import { equalBytes } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import type { Uses } from "../layout/consensus-parts.ts";
import { SETTINGS_TIMEOUT_MS } from "../members/cluster-limits.ts";
import { broadcast } from "../replicated/broadcast.ts";
import type { AccessStore } from "./access-store.ts";
import { boundGrants, boundRow, unboundRow } from "./bound-grants.ts";
import type { ClientAccess, NewToken, Openness, TokenView, Unreached } from "./client-access.ts";
import { encodeContent, isSoundRow, type TokenRow } from "./token-row.ts";

interface Spread extends Unreached {
  /** A majority of the voters has it on disk. */
  readonly isCertain: boolean;
}

export interface AccessTokensParts extends Uses<"env" | "self" | "layouts"> {
  readonly store: AccessStore;
  readonly isOpenAnyway: boolean;
}

export class AccessTokens implements ClientAccess {
  readonly isOpenAnyway: boolean;
  readonly #parts: AccessTokensParts;

  constructor(parts: AccessTokensParts) {
    this.#parts = parts;
    this.isOpenAnyway = parts.isOpenAnyway;
  }

  get version(): number {
    return this.#parts.store.version;
  }

  get isIncomplete(): boolean {
    return this.#parts.store.isIncomplete;
  }

  openness(): Openness {
    return this.#parts.store.openness();
  }

  find(id: string): TokenView | undefined {
    return this.#parts.store.find(id);
  }

  all(): readonly TokenView[] {
    return this.#parts.store.all();
  }

  stored(): readonly TokenRow[] {
    const { store, layouts } = this.#parts;
    const layout = layouts.acting;
    const rows = store.all().flatMap(({ id }) => store.rowOf(id) ?? []);
    return rows.map((row) => (isSoundRow(row) ? unboundRow(layout, row) : row));
  }

  async load(tokens: readonly TokenRow[]): ReturnType<ClientAccess["load"]> {
    const { store, layouts } = this.#parts;
    if (!tokens.every(isSoundRow)) return "malformed";
    // A token that this cluster has keeps its body: binding it again would revive the grants that have ended since.
    const rows = tokens.map((token) => {
      const known = store.rowOf(token.id);
      if (known === undefined) return boundRow(layouts.acting, token);
      return { ...known, isRevoked: known.isRevoked || token.isRevoked };
    });
    if (!store.hasRoomFor(rows)) return "full";
    return (await this.#spread(rows, true)).isCertain ? "stored" : "uncertain";
  }

  async create({ id, ...token }: NewToken): Promise<Unreached | "full"> {
    const { store, env, layouts } = this.#parts;
    const grants = boundGrants(layouts.acting, token.grants);
    const createdAtMs = Math.max(0, Math.floor(env.clock.wallMs()));
    const rows = [{ id, isRevoked: false, body: encodeContent({ ...token, grants, createdAtMs }) }];
    return store.hasRoomFor(rows) ? await this.#spread(rows, false) : "full";
  }

  async revoke(id: string): Promise<Spread | undefined> {
    const { store, layouts, self } = this.#parts;
    if (store.find(id) === undefined) {
      // It may have been created elsewhere a moment ago.
      const others = (layouts.known()?.document.members ?? []).filter((each) => each.id !== self);
      await Promise.allSettled(others.map((member) => this.syncWith(member.id)));
    }
    const row = store.rowOf(id);
    return row === undefined ? undefined : await this.#spread([{ ...row, isRevoked: true }], true);
  }

  /** Syncs tokens with a member in both directions. @throws PeerError; DiskFullError */
  syncWith(node: NodeId): Promise<void> {
    return this.#parts.store.exchange(node);
  }

  /** Handles a member's token digest. @throws as `syncWith` */
  async onDigest(node: NodeId, digest: Uint8Array): Promise<void> {
    const { store } = this.#parts;
    if (store.isIncomplete || !equalBytes(digest, store.digest())) await store.exchange(node);
  }

  /**
   * Stores rows, and resolves when every promptly responding member has them. With `waitsForMajority` it also waits for
   * a majority of the voters, up to SETTINGS_TIMEOUT_MS.
   */
  async #spread(rows: readonly TokenRow[], waitsForMajority: boolean): Promise<Spread> {
    const { store, env, self, layouts } = this.#parts;
    store.take(rows);
    const { members = [], voters = [] } = layouts.known()?.document ?? {};
    const others = members.map(({ id }) => id).filter((id) => id !== self);
    const isCertain = (stored: ReadonlyMap<NodeId, "stored">): boolean =>
      voters.filter((id) => id === self || stored.has(id)).length >= majorityOf(voters.length);
    const stored = await broadcast(env.clock, {
      members: others,
      deliver: (node) => this.#deliver(node, rows),
      isEnough: (soFar, isAwaiting) => !isAwaiting && (!waitsForMajority || isCertain(soFar)),
      deadlineMs: env.clock.monotonicMs() + SETTINGS_TIMEOUT_MS,
    });
    return { isCertain: isCertain(stored), away: others.filter((id) => !stored.has(id)) };
  }

  /** Null on failure. */
  async #deliver(node: NodeId, rows: readonly TokenRow[]): Promise<"stored" | null> {
    const { store, env } = this.#parts;
    try {
      await store.send(node, rows);
      return "stored";
    } catch (error) {
      env.logger.debug("token-not-delivered", { node, error: String(error) });
      return null;
    }
  }
}
