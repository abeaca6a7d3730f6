import { expect, test } from "bun:test";
import { systemCrypto } from "../../../../runtimes/system/system-crypto.ts";
import {
  type AccessParts,
  AccessStore,
  OPENNESS_META,
  TOKENS,
} from "../../../../src/cluster/access/access-store.ts";
import {
  AccessTokens,
  type AccessTokensParts,
} from "../../../../src/cluster/access/access-tokens.ts";
import { encodeContent } from "../../../../src/cluster/access/token-row.ts";
import type { WireFields } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import type { MetaValues } from "../../../../src/env/meta-store.ts";

const CONTENT = {
  digest: new Uint8Array(32),
  name: "",
  createdAtMs: 0,
  expiresAtMs: 0,
  grants: [],
};
const ROW = { id: "1".repeat(16), isRevoked: false, body: encodeContent(CONTENT) };

class Member {
  readonly id: NodeId;
  readonly disk = new Map<string, Uint8Array>();
  readonly #members: Map<NodeId, Member>;
  store: AccessStore;
  /** Later requests are lost. */
  requestsLeft = Number.POSITIVE_INFINITY;

  constructor(members: Map<NodeId, Member>) {
    this.id = String(members.size).repeat(32) as NodeId;
    this.#members = members.set(this.id, this);
    this.store = this.restart();
  }

  serve(fields: WireFields): WireFields {
    return TOKENS.response.encode(this.store.respond(TOKENS.request.decode(fields)));
  }

  restart(): AccessStore {
    const { disk } = this;
    const meta = {
      get: (name: string) => disk.get(name),
      names: (prefix: string) => [...disk.keys()].filter((name) => name.startsWith(prefix)),
      setAll: (values: MetaValues) => {
        for (const [name, value] of values) disk.set(name, value);
      },
    };
    const send = async (node: NodeId, _kind: unknown, fields: WireFields) =>
      this.requestsLeft-- > 0
        ? this.#members.get(node)?.serve(fields)
        : Promise.reject(new Error("lost"));
    this.requestsLeft = Number.POSITIVE_INFINITY;
    this.store = new AccessStore({
      env: { crypto: systemCrypto },
      meta,
      channel: { send },
      isInCluster: () => true,
      otherMembers: () => [...this.#members.keys()].filter((id) => id !== this.id),
    } as unknown as AccessParts);
    return this.store;
  }

  gossipWith({ id, store }: Member): Promise<void> {
    return new AccessTokens({ store: this.store } as AccessTokensParts).onDigest(
      id,
      store.digest(),
    );
  }
}

/** `added` has restarted after its first sync broke off. `blank` has heard from nobody. */
async function afterBrokenSync() {
  const members = new Map<NodeId, Member>();
  const [founder, added, blank] = [new Member(members), new Member(members), new Member(members)];
  founder.store.found();
  founder.store.take([ROW]);
  added.requestsLeft = 1;
  await expect(added.store.exchange(founder.id)).rejects.toThrow("lost");
  expect(added.store.isIncomplete).toBe(true);
  added.restart();
  return { members, founder, added, blank };
}

// Such a member returned 401 for valid tokens, which clients take as final.
test("a new member knows across restarts whether its first sync is complete", async () => {
  const { founder, added } = await afterBrokenSync();
  expect([added.store.openness(), added.store.count, added.store.isIncomplete]).toEqual([
    "closed",
    0,
    true,
  ]);
  await added.gossipWith(founder);
  expect([added.store.count, added.store.isIncomplete, added.restart().isIncomplete]).toEqual([
    1,
    false,
    false,
  ]);
});

test("two new members do not complete each other", async () => {
  const { added, blank } = await afterBrokenSync();
  await added.gossipWith(blank);
  await blank.gossipWith(added);
  expect([added.store.isIncomplete, blank.store.isIncomplete]).toEqual([true, true]);
});

test("a single token does not complete a new member, but gossip with an equal digest does", async () => {
  const { founder, blank } = await afterBrokenSync();
  blank.store.take([ROW]);
  expect(blank.restart().isIncomplete).toBe(true);
  await blank.gossipWith(founder);
  expect(blank.store.isIncomplete).toBe(false);
});

test("a member is complete once no other is left to ask", async () => {
  const { members, founder, added, blank } = await afterBrokenSync();
  members.delete(founder.id);
  await added.gossipWith(blank);
  expect([added.restart().isIncomplete, blank.store.isIncomplete]).toEqual([false, true]);
  members.delete(added.id);
  expect(blank.store.isIncomplete).toBe(false);
});

test("a stored openness without the mark counts as complete", async () => {
  const { blank } = await afterBrokenSync();
  blank.disk.set(OPENNESS_META, Uint8Array.of(2));
  expect([blank.restart().openness(), blank.store.isIncomplete]).toEqual(["closed", false]);
});
