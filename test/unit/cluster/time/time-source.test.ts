import { describe, expect, test } from "bun:test";
import { SampledTime } from "../../../../src/cluster/time/time-source.ts";
import { type NodeId, parseNodeId } from "../../../../src/core/base/ids.ts";
import { SELF, votesOf } from "../../../support/clock-votes.ts";

const [A, B, C] = ["a", "b", "c"].map((digit) => parseNodeId(digit.repeat(32))) as [
  NodeId,
  NodeId,
  NodeId,
];
const TIME = { passedMs: 1, startMs: 2 };

/** `responding` peers yield a sample. The others fail. */
function nodeOf(
  members: readonly NodeId[],
  responding: readonly NodeId[],
  labels: Record<NodeId, string> = {},
) {
  const clocks = { isSampled: false, agreed: () => TIME };
  const asked: NodeId[] = [];
  const ask = async (peer: NodeId): Promise<void> => {
    asked.push(peer);
    await Promise.resolve();
    if (!responding.includes(peer)) throw new Error("No response");
    clocks.isSampled = true;
  };
  const time = new SampledTime({
    votes: votesOf(labels),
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

  test("needs no peer in a cluster of one machine", () => {
    const { time } = nodeOf([SELF, A], [], { [SELF]: "here", [A]: "here" });
    expect(time.now([SELF, A])).toEqual(TIME);
  });

  test("is asked of other machines, and without them is the node's own only if its machine has most owners", async () => {
    const { time, asked } = nodeOf([SELF, A, B, C], [A], { [SELF]: "here", [A]: "here" });
    expect(time.now([SELF, A, B])).toBeNull();
    await time.sample([SELF, A, B]);
    expect([asked, time.now([SELF, A, B]), time.now([SELF, A, B, C])]).toEqual([[B], TIME, null]);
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
