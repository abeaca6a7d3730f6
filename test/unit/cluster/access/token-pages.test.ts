import { expect, test } from "bun:test";
import { systemCrypto } from "../../../../runtimes/system/system-crypto.ts";
import {
  type AccessParts,
  AccessStore,
  TOKENS,
} from "../../../../src/cluster/access/access-store.ts";
import { PAGE_ROWS_MAX } from "../../../../src/cluster/access/token-pages.ts";
import { encodeContent, type TokenRow } from "../../../../src/cluster/access/token-row.ts";
import type { WireFields } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { MemoryMeta } from "../../../support/cluster-world.ts";

const PEER = "1".repeat(32) as NodeId;
const BODY = encodeContent({
  digest: new Uint8Array(32),
  name: "",
  grants: [],
  createdAtMs: 0,
  expiresAtMs: 0,
});

/** All in one part, and stored against the order of their ids. */
const IDS = Array.from({ length: 2 * PAGE_ROWS_MAX + 100 }, (_, i) =>
  i.toString(16).padStart(16, "0"),
).reverse();

function rowsOf(isRevoked: (index: number) => boolean): TokenRow[] {
  return IDS.map((id, index) => ({ id, isRevoked: isRevoked(index), body: BODY }));
}

/** Syncs two stores once, and returns them with the messages that they sent. */
async function sync(own: TokenRow[], theirs: TokenRow[], syncsInPages: boolean) {
  const messages: { request: WireFields; response: WireFields }[] = [];
  const send = async (_node: NodeId, _kind: unknown, request: WireFields): Promise<WireFields> => {
    const response = TOKENS.response.encode(responder.respond(TOKENS.request.decode(request)));
    messages.push({ request, response });
    return response;
  };
  const storeOf = (rows: TokenRow[]): AccessStore => {
    const store = new AccessStore({
      env: { crypto: systemCrypto },
      meta: new MemoryMeta(),
      channel: { send },
      isInCluster: () => true,
      otherMembers: () => [PEER],
      syncsInPages: () => syncsInPages,
    } as unknown as AccessParts);
    store.take(rows);
    return store;
  };
  const [requester, responder] = [storeOf(own), storeOf(theirs)];
  await requester.exchange(PEER);
  return { stores: [requester, responder], messages };
}

const REVOKED = rowsOf(() => true);
const CASES: [string, TokenRow[], TokenRow[]][] = [
  ["the requester has nothing", [], REVOKED],
  ["the responder has nothing", REVOKED, []],
  ["each missed revocations", rowsOf((i) => i % 2 === 0), rowsOf((i) => i % 2 === 1)],
  ["both end a page", REVOKED.slice(0, PAGE_ROWS_MAX + 10), REVOKED],
];

function expectAllRevoked(stores: readonly AccessStore[]): void {
  for (const store of stores) expect(IDS.filter((id) => !store.find(id)?.isRevoked)).toEqual([]);
}

test.each(CASES)(
  "one sync in pages spreads every revocation when %s",
  async (_name, own, theirs) => {
    const { stores, messages } = await sync(own, theirs, true);
    expectAllRevoked(stores);
    const sizes = messages.flatMap(({ request, response }) => [
      TOKENS.request.decode(request).rows.length,
      TOKENS.response.decode(response, TOKENS.request.decode(request)).rows.length,
    ]);
    expect(Math.max(...sizes)).toBe(PAGE_ROWS_MAX);
  },
);

test.each(CASES)("beside 0.8.0, a sync has only its fields when %s", async (_name, own, theirs) => {
  const { stores, messages } = await sync(own, theirs, false);
  expectAllRevoked(stores);
  expect(messages.map(({ request, response }) => [request.length, response.length])).toEqual([
    [3, 4],
    [3, 4],
  ]);
});
