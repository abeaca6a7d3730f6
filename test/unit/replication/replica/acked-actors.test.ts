import { describe, expect, test } from "bun:test";
import { type NodeId, parseNodeId } from "../../../../src/core/base/ids.ts";
import { AckedActors } from "../../../../src/replication/replica/acked-actors.ts";

const [A, B, C, S] = ["a", "b", "c", "d"].map((digit) => parseNodeId(digit.repeat(32))) as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];
const OWNERS = [A, B, C];

describe("acks of one request", () => {
  test("all count while they report the same actors", () => {
    const acks = new AckedActors(OWNERS, [4, 7, 2]);
    for (const node of OWNERS) expect(acks.heard(node, [4, 7, 2])).toEqual([]);
  });

  // A acknowledges, loses its disk and rebuilds from B, which lacks the write. Then B gets it and acknowledges.
  test("one counts no more when a later one shows a newer actor of its node", () => {
    const acks = new AckedActors(OWNERS, [4, 7, 2]);
    expect(acks.heard(A, [4, 7, 2])).toEqual([]);
    expect(acks.heard(B, [5, 7, 2])).toEqual([A]);
    expect(acks.heard(C, [5, 7, 2])).toEqual([]);
  });

  test("one that arrives after the news of a newer actor never counts", () => {
    const acks = new AckedActors(OWNERS, [4, 7, 2]);
    expect(acks.heard(B, [5, 7, 2])).toEqual([]);
    expect(acks.heard(A, [4, 7, 2])).toEqual([A]);
    expect(acks.heard(A, [5, 7, 2])).toEqual([]);
  });

  test("a node that knows less than others takes nothing away", () => {
    const acks = new AckedActors(OWNERS, [4, 7, 2]);
    expect(acks.heard(C, [0, 0, 2])).toEqual([]);
    expect(acks.heard(A, [4, 7, 2])).toEqual([]);
    expect(acks.heard(B, [4, 7, 0])).toEqual([]);
  });

  test("a fallback's report of the owners' actors counts, too", () => {
    const acks = new AckedActors(OWNERS, [4, 7, 2]);
    expect(acks.heard(A, [4, 7, 2])).toEqual([]);
    expect(acks.heard(S, [4, 8, 2])).toEqual([]);
    expect(acks.heard(B, [4, 7, 2])).toEqual([B]);
    expect(acks.heard(C, [4, 7, 3])).toEqual([]);
  });

  test("an ack of the coordinator's own that others know to be of an older database does not count", () => {
    const acks = new AckedActors(OWNERS, [4, 7, 2]);
    acks.heard(A, [4, 7, 2]);
    expect(acks.heard(C, [9, 7, 2])).toEqual([A]);
  });
});
