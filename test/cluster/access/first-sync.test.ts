import { expect, test } from "bun:test";
import { systemCrypto } from "../../../runtimes/system/system-crypto.ts";
import { type AccessParts, AccessStore } from "../../../src/cluster/access/access-store.ts";
import { encodeContent } from "../../../src/cluster/access/token-row.ts";
import type { WireFields } from "../../../src/cluster/peers/peer-channel.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";

const PEER = "0".repeat(32) as NodeId;
const ID = "1".repeat(16);

function emptyStore(ask: (fields: WireFields) => Promise<WireFields>): AccessStore {
  return new AccessStore({
    env: { crypto: systemCrypto },
    meta: { get: () => undefined, names: () => [], setAll: () => undefined },
    channel: { send: (_node: NodeId, _kind: unknown, fields: WireFields) => ask(fields) },
    isInCluster: () => true,
  } as unknown as AccessParts);
}

// Such a member returned 401 for valid tokens, which clients take as final.
test("a new member whose first sync breaks off knows that it lacks tokens", async () => {
  const lose = () => Promise.reject(new Error("lost"));
  const founder = emptyStore(lose);
  const content = { digest: new Uint8Array(32), name: "", createdAtMs: 0, expiresAtMs: 0 };
  founder.take([{ id: ID, isRevoked: false, body: encodeContent({ ...content, grants: [] }) }]);
  let sent = 0;
  const added = emptyStore(async (fields) => (++sent === 2 ? lose() : founder.respond(fields)));
  await expect(added.exchange(PEER)).rejects.toThrow("lost");
  expect([added.openness(), added.count, added.isIncomplete]).toEqual(["closed", 0, true]);
  await added.exchange(PEER);
  expect([added.count, added.isIncomplete, founder.isIncomplete]).toEqual([1, false, false]);
});
