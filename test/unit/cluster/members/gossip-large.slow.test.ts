/** Gossip alone, among more members than fit in one message. Whole clusters of that size are too slow to simulate. */
import { expect, test } from "bun:test";
import { systemCrypto } from "../../../../runtimes/system/system-crypto.ts";
import { GOSSIP_RECENT_ENTRIES } from "../../../../src/cluster/members/cluster-limits.ts";
import { GOSSIP, Gossip } from "../../../../src/cluster/members/gossip.ts";
import { MemberList } from "../../../../src/cluster/members/member-list.ts";
import type { WireFields } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { type NodeId, parseNodeId } from "../../../../src/core/base/ids.ts";
import { FailureDetector } from "../../../../src/core/layout/failure-detector.ts";
import { seededRandom } from "../../../support/cluster-world.ts";
import { idleEntry } from "../../../support/member-entries.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";
import { withWholeEntries } from "../../../support/whole-gossip.ts";

const IDS = Array.from({ length: GOSSIP_RECENT_ENTRIES + 16 }, (_, at) =>
  parseNodeId(at.toString(16).padStart(32, "0")),
);
const ROUNDS = 8;
const INTERVAL_MS = 500;
const FRESHNESS = {
  generation: 0,
  version: 1,
  settingsDigest: new Uint8Array(16),
  accessDigest: new Uint8Array(16),
};
const ignore = (): void => undefined;

/** What each member knows of the others after each round, and how many entries went as heartbeats. */
async function run() {
  const clock = new VirtualClock();
  const gossips = new Map<NodeId, Gossip>();
  const sent = { heartbeats: 0, failures: 0 };
  const entryOf = (id: NodeId, counter: number) =>
    // The first member's load changes in each round.
    idleEntry(counter, { id, keys: id === IDS[0] ? counter : 0 });
  const lists = IDS.map((self, at) => {
    const hooks = { onSelf: ignore, onAddress: ignore, onNewProcess: ignore, isKept: () => true };
    const members = new MemberList(self, new FailureDetector(), hooks);
    for (const id of IDS) members.merge(entryOf(id, 1), 0);
    const send = async (to: NodeId, _kind: unknown, fields: WireFields) => {
      const response = gossips.get(to)?.respond(GOSSIP.request.decode(fields), self, 0);
      if (response === undefined) throw new Error(`no member ${to}`);
      sent.heartbeats += response.compressed?.heartbeats.length ?? 0;
      return GOSSIP.response.encode(response);
    };
    let counter = 1;
    const logger = { debug: () => sent.failures++ };
    const gossip = new Gossip({
      env: { clock, random: seededRandom(at), crypto: systemCrypto, logger },
      channel: { send },
      members,
      self,
      nonce: 1,
      own: (bump: boolean) => entryOf(self, bump ? ++counter : counter),
      suspicion: { accusations: () => [], goodRound: ignore },
      reachability: { note: ignore },
      links: { note: ignore, noteMissed: ignore, takeLoss: () => false },
      gate: { checkRequest: ignore, checkResponse: ignore, noteFailure: ignore },
      clocks: { wallMs: () => 0, observe: ignore },
      freshness: () => FRESHNESS,
      onFreshness: ignore,
    } as never);
    gossips.set(self, gossip);
    return members;
  });
  const views: string[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    for (const gossip of gossips.values()) {
      gossip.round();
      await clock.run(clock.monotonicMs() + INTERVAL_MS / IDS.length);
    }
    for (const members of lists) {
      const known = [...members.others()].map(({ entry, roseMs }) => [
        entry.counter,
        entry.keys,
        roseMs,
      ]);
      views.push(known.join(" "));
    }
  }
  return { views, ...sent };
}

test("among 80 members, each learns every heartbeat at the same time as from whole entries", async () => {
  const [whole, compressed] = [await withWholeEntries(run), await run()];
  expect([whole.heartbeats, whole.failures, compressed.failures]).toEqual([0, 0, 0]);
  expect(compressed.heartbeats).toBeGreaterThan(ROUNDS * IDS.length * GOSSIP_RECENT_ENTRIES);
  expect(new Set(whole.views).size).toBe(ROUNDS * IDS.length);
  expect(compressed.views).toEqual(whole.views);
});
