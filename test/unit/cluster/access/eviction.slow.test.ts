import { expect, spyOn, test } from "bun:test";
import { systemCrypto } from "../../../../runtimes/system/system-crypto.ts";
import {
  type AccessParts,
  AccessStore,
  TOKENS,
} from "../../../../src/cluster/access/access-store.ts";
import { encodeContent, type TokenRow } from "../../../../src/cluster/access/token-row.ts";
import type { WireFields } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { EXPIRED_TOKEN_KEPT_MS, TOKENS_MAX } from "../../../../src/core/base/limits.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { MemoryMeta } from "../../../support/cluster-world.ts";

const PEER = "1".repeat(32) as NodeId;
const NOW_MS = EXPIRED_TOKEN_KEPT_MS + 2;

function rowOf(number: number, createdAtMs: number, expiresAtMs: number): TokenRow {
  const content = { digest: new Uint8Array(32), name: "", grants: [], createdAtMs, expiresAtMs };
  return {
    id: number.toString(16).padStart(16, "0"),
    isRevoked: false,
    body: encodeContent(content),
  };
}

const [OLDEST, OLD, RECENT] = [rowOf(2, 0, 1), rowOf(1, 0, 2), rowOf(0, 0, 3)];
const LASTING = Array.from({ length: TOKENS_MAX - 3 }, (_, i) => rowOf(i + 3, 0, 0));
const fresh = (number: number): TokenRow => rowOf(TOKENS_MAX + number, NOW_MS, 0);

class FullNode {
  readonly meta = new MemoryMeta();
  nowMs: number | null = NOW_MS;
  peer: FullNode = this;
  store = this.open();

  constructor() {
    this.store.take([RECENT, OLD, OLDEST, ...LASTING]);
  }

  open(): AccessStore {
    const send = async (_node: NodeId, _kind: unknown, fields: WireFields) =>
      TOKENS.response.encode(this.peer.store.respond(TOKENS.request.decode(fields)));
    return new AccessStore({
      env: { crypto: systemCrypto },
      meta: this.meta,
      channel: { send },
      loopbackOnly: true,
      isInCluster: () => true,
      otherMembers: () => [PEER],
      confirmedWallMs: () => this.nowMs,
      syncsInPages: () => true,
    } as unknown as AccessParts);
  }
}

test("only tokens that expired long ago by a confirmed clock make room", () => {
  const node = new FullNode();
  expect(node.store.hasRoomFor([0, 1].map(fresh))).toBe(true);
  expect(node.store.hasRoomFor([0, 1, 2].map(fresh))).toBe(false);
  node.nowMs = null;
  expect([node.store.hasRoomFor([fresh(0)]), node.store.hasRoomFor([OLD])]).toEqual([false, true]);
});

test("a node that missed a revocation cannot revive the evicted token, whatever the clocks say", async () => {
  const [node, away] = [new FullNode(), new FullNode()];
  node.store.take([{ ...OLDEST, isRevoked: true }, fresh(0)]);
  node.store = node.open();
  expect(node.store.count).toBe(TOKENS_MAX);
  [node.nowMs, away.nowMs, away.peer] = [0, 0, node];
  await away.store.exchange(PEER);
  for (const { store } of [node, away]) {
    expect([store.find(OLDEST.id), store.count, store.openness()]).toEqual([
      undefined,
      TOKENS_MAX,
      "closed",
    ]);
  }
  expect(away.store.digest()).toEqual(node.store.digest());
});

test("an evicted token stays as revoked on a full disk, and is deleted later", () => {
  const node = new FullNode();
  const { store, meta } = node;
  meta.delete = () => {
    throw new DiskFullError("no room");
  };
  store.take([fresh(0)]);
  store.take([fresh(1)]);
  expect([OLDEST, OLD, RECENT].map(({ id }) => store.find(id)?.isRevoked)).toEqual([
    true,
    true,
    false,
  ]);
  const before = store.digest();
  meta.delete = MemoryMeta.prototype.delete;
  store.take([]);
  expect(store.count).toBe(TOKENS_MAX);
  expect(store.digest()).not.toEqual(before);
  expect(store.digest()).toEqual(node.open().digest());
});

test("revoked tokens take no room, also after a restart, and a stale copy revives none", () => {
  const node = new FullNode();
  node.nowMs = null;
  node.store.take(LASTING.map((row) => ({ ...row, isRevoked: true })));
  node.store = node.open();
  const replacements = LASTING.map((_, i) => fresh(i));
  expect(node.store.hasRoomFor(replacements)).toBe(true);
  node.store.take(replacements);
  node.store.take(LASTING);
  expect(LASTING.every(({ id }) => node.store.find(id)?.isRevoked)).toBe(true);
  const another = fresh(TOKENS_MAX);
  expect(node.store.hasRoomFor([another])).toBe(false);
  expect(node.store.hasRoomFor([{ ...another, isRevoked: true }])).toBe(true);
});

test("evicting a revoked token makes no room a second time", () => {
  const { store } = new FullNode();
  store.take([{ ...OLDEST, isRevoked: true }]);
  expect(store.hasRoomFor([0, 1].map(fresh))).toBe(true);
  expect(store.hasRoomFor([0, 1, 2].map(fresh))).toBe(false);
});

test("many evicted tokens are deleted in one change", () => {
  const node = new FullNode();
  const deletes = spyOn(node.meta, "delete");
  node.store.take([0, 1].map(fresh));
  expect([deletes.mock.calls.length, node.open().count]).toEqual([1, TOKENS_MAX]);
});

test("a creation time in the far future evicts no valid token when creations race", () => {
  const node = new FullNode();
  const valid = rowOf(2 * TOKENS_MAX, NOW_MS, 2 * NOW_MS);
  node.store.take([rowOf(2 * TOKENS_MAX + 1, 100 * NOW_MS, 0), valid]);
  for (const nowMs of [NOW_MS, null]) {
    node.nowMs = nowMs;
    node.store.take([0, 1].map(fresh));
    expect(node.store.find(valid.id)?.isRevoked).toBe(false);
  }
});
