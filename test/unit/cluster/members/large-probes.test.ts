/** One link of an idle cluster, whose gossip fits in a packet and so is never lost for its size. */
import { expect, test } from "bun:test";
import { encode } from "@msgpack/msgpack";
import { LARGE_PROBE_BYTES } from "../../../../src/cluster/members/cluster-limits.ts";
import { LargeProbes } from "../../../../src/cluster/members/large-probes.ts";
import type { WireFields } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { parseNodeId } from "../../../../src/core/base/ids.ts";

const PEER = parseNodeId("b".repeat(32));

/** The link has just carried its first large probe, at time 0. */
async function linkAmong(members: number) {
  const path = { nowMs: 0, bytesMax: Number.POSITIVE_INFINITY, sent: [] as string[] };
  const send = async (_to: unknown, _kind: unknown, fields: WireFields) => {
    const bytes = encode(fields).length;
    path.sent.push(`${path.nowMs / 1_000} ${bytes > LARGE_PROBE_BYTES ? "full" : "short"}`);
    if (bytes > path.bytesMax) throw new Error("timed out");
  };
  const parts = {
    env: { clock: { monotonicMs: () => path.nowMs } },
    channel: { send },
    peers: () => Array(members - 1).fill(PEER),
    stalls: () => 0,
  };
  const probes = new LargeProbes(parts as never, PEER);
  const runUntil = async (endMs: number): Promise<void> => {
    while (probes.dueMs <= endMs) {
      path.nowMs = probes.dueMs;
      await probes.probe();
    }
  };
  await runUntil(0);
  return { path, probes, runUntil };
}

test.each([3, 12, 24, 64])(
  "among %d members, a tunnel with a small MTU is found within 45 s",
  async (members) => {
    const { path, probes, runUntil } = await linkAmong(members);
    path.bytesMax = 1_400;
    await runUntil(45_000);
    expect(probes.state).toBe("dropped");
  },
);

test.each([
  [3, ["0 full", "30 full", "60 full", "90 full"]],
  [24, ["0 full", "30 short", "60 short", "90 short", "92 full"]],
  [65, ["0 full"]],
])("among %d members, a working link gets the probes %j", async (members, expected) => {
  const { path, runUntil } = await linkAmong(members);
  await runUntil(100_000);
  expect(path.sent).toEqual(expected);
});

test("the probe after a lost request has the full size", async () => {
  const { path, probes, runUntil } = await linkAmong(24);
  probes.hasten();
  await runUntil(10_000);
  expect(path.sent).toEqual(["0 full", "4 full"]);
});
