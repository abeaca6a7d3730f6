import { expect, test } from "bun:test";
import type { MemberEntry } from "../../../../src/cluster/members/member-entry.ts";
import { roundShards, skewWarning } from "../../../../src/cluster/rebalance/forecast.ts";
import { parseNamespaceId, parseNodeId } from "../../../../src/core/base/ids.ts";
import type { RebalanceForecast } from "../../../../src/core/rebalance/plan.ts";

const MIB = 2 ** 20;

/** One node gives away 1,000 shards, each with `rows` rows of `rowBytes` bytes. */
function shardsOfRound(rows: number, rowBytes: number): number {
  const [from, to] = [parseNodeId("1".repeat(32)), parseNodeId("2".repeat(32))];
  const forecast: RebalanceForecast = {
    before: new Map([[from, 1_000]]),
    after: new Map([[to, 1_000]]),
    moves: [{ from, to, shards: 1_000 }],
    shards: 1_000,
  };
  const entry = { keys: 1_000 * rows, bytes: 1_000 * rows * rowBytes } as MemberEntry;
  return roundShards(forecast, { roundShardsMax: 1_000, copyRate: 16 * MIB, entryOf: () => entry });
}

// Regression: ten million small rows made a single round that took hours.
test("a round is sized to two minutes at the copy rate, counting a small row as 4 KiB", () => {
  expect(shardsOfRound(10, MIB)).toBe(192);
  expect(shardsOfRound(10_000, 150)).toBe(49);
});

test("the number of rounds does not grow with the size of large tables", () => {
  expect([shardsOfRound(100_000, 150), shardsOfRound(10_000_000, 150)]).toEqual([42, 42]);
});

test("a plan warns that its sizes are averages only if a namespace has a partition key", () => {
  const warnings = (id: number) =>
    skewWarning({ namespaces: [{ id: parseNamespaceId(id), name: "a", policy: "default" }] });
  expect([2, 2 ** 30 + 256, 2 ** 30 + 122].map((id) => warnings(id).length)).toEqual([0, 0, 1]);
});
