/** Access tokens for the HTTP layer: the local store, plus the propagation of each change to the members. */
import { equalBytes } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import type { Gossip } from "../members/gossip.ts";
import type { MemberList } from "../members/member-list.ts";
import type { AccessStore } from "./access-store.ts";
import type { ClientAccess, NewToken, Openness, TokenView, Unreached } from "./client-access.ts";
import { encodeContent, isSoundRow, type TokenRow } from "./token-row.ts";
import { type Spread, type SpreadParts, spreadToken } from "./token-spread.ts";

export interface AccessTokensParts extends SpreadParts {
  readonly store: AccessStore;
  readonly members: MemberList;
  readonly gossip: () => Gossip;
  readonly isOpenAnyway: boolean;
}

export class AccessTokens implements ClientAccess {
  readonly isOpenAnyway: boolean;
  readonly #parts: AccessTokensParts;
  /** Members that run a version without tokens. */
  readonly #tooOld = new Set<NodeId>();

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
    const { store } = this.#parts;
    return store.all().flatMap(({ id }) => store.rowOf(id) ?? []);
  }

  async load(rows: readonly TokenRow[]): ReturnType<ClientAccess["load"]> {
    const { store } = this.#parts;
    if (!rows.every(isSoundRow)) return "malformed";
    if (!store.hasRoomFor(rows)) return "full";
    return (await this.#spread(rows, true)).isCertain ? "stored" : "uncertain";
  }

  async create({ id, ...token }: NewToken): Promise<Unreached | "full"> {
    const { store, env } = this.#parts;
    const createdAtMs = Math.max(0, Math.floor(env.clock.wallMs()));
    const rows = [{ id, isRevoked: false, body: encodeContent({ ...token, createdAtMs }) }];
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
  async syncWith(node: NodeId): Promise<void> {
    const { store, members } = this.#parts;
    if (members.get(node)?.entry.knowsTokens === true) await store.exchange(node);
    else await this.onDigest(node, await this.#digestOf(node));
  }

  /** Handles a member's token digest, which is null if its version has no tokens. @throws as `syncWith` */
  async onDigest(node: NodeId, digest: Uint8Array | null): Promise<void> {
    const { store } = this.#parts;
    if (digest === null) this.#foundOld(node);
    else if (store.isIncomplete || !equalBytes(digest, store.digest())) await store.exchange(node);
  }

  async #spread(rows: readonly TokenRow[], waitsForMajority: boolean): Promise<Spread> {
    const { store, members } = this.#parts;
    store.take(rows);
    const knowsTokens = async (node: NodeId): Promise<boolean> =>
      members.get(node)?.entry.knowsTokens === true || (await this.#digestOf(node)) !== null;
    const deliver = async (node: NodeId) => {
      if (!(await knowsTokens(node))) return "too-old";
      await store.send(node, rows);
      return "stored";
    };
    return await spreadToken(this.#parts, deliver, waitsForMajority);
  }

  async #digestOf(node: NodeId): Promise<Uint8Array | null> {
    return (await this.#parts.gossip().ask(node)).accessDigest;
  }

  /** In a cluster of version 0.1.0 no member can report that it is open, so a joining node infers that. */
  #foundOld(node: NodeId): void {
    const { store, layouts } = this.#parts;
    this.#tooOld.add(node);
    const voters = layouts.known()?.document.voters ?? [];
    const count = voters.filter((id) => this.#tooOld.has(id)).length;
    if (voters.length > 0 && count >= majorityOf(voters.length)) store.foundNoTokenSupport();
  }
}
