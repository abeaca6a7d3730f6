import { describe, expect, test } from "bun:test";
import { SampledTime } from "../../../src/cluster/time/time-source.ts";
import { type NodeId, parseNodeId } from "../../../src/core/base/ids.ts";

const [SELF, A, B] = ["0", "a", "b"].map((digit) => parseNodeId(digit.repeat(32))) as [
  NodeId,
  NodeId,
  NodeId,
];
const TIME = { passedMs: 1, startMs: 2 };

/** `responding` peers yield a sample. The others fail. */
function nodeOf(members: readonly NodeId[], responding: readonly NodeId[]) {
  const clocks = { isSampled: false, agreed: () => TIME };
  const asked: NodeId[] = [];
  const ask = async (peer: NodeId): Promise<void> => {
    asked.push(peer);
    await Promise.resolve();
    if (!responding.includes(peer)) throw new Error("No response");
    clocks.isSampled = true;
  };
  const time = new SampledTime({
    self: SELF,
    clocks,
    members: () => members.map((id) => ({ id })),
    ask,
  });
  return { time, asked, clocks };
}

describe("the time of atomic keys", () => {
  test("needs no peer in a cluster of one", () => {
    expect(nodeOf([SELF], []).time.now([SELF])).toEqual(TIME);
  });

  test("is unknown until one owner has responded, and all keys share the requests", async () => {
    const owners = [SELF, A, B];
    const { time, asked } = nodeOf(owners, [B]);
    expect(time.now(owners)).toBeNull();
    await Promise.all([time.sample(owners), time.sample(owners)]);
    expect([time.now(owners), asked]).toEqual([TIME, [A, B]]);
  });

  test("is the node's own only for a key that has no other owner, after its peers were asked", async () => {
    const { time, clocks } = nodeOf([SELF, A], []);
    expect(time.now([SELF])).toBeNull();
    await time.sample([SELF]);
    expect([time.now([SELF]), time.now([SELF, A])]).toEqual([TIME, null]);
    clocks.isSampled = true;
    time.now([SELF]);
    clocks.isSampled = false;
    expect(time.now([SELF])).toBeNull();
  });
});
