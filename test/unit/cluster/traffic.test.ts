import { expect, test } from "bun:test";
import type { MemberStatus } from "../../../src/cluster/members/membership.ts";
import { PeerError, type WireFields } from "../../../src/cluster/peers/wire/peer-channel.ts";
import { type MemberTraffic, TrafficPoll } from "../../../src/cluster/traffic.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";
import { DistantCluster } from "../../support/distant-cluster.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";

test("one node reports the requests and round trips of all, and names a silent one", async () => {
  const cluster = await DistantCluster.start(["eu", "eu", "us"], 80);
  const ask = async (at: number) => {
    const response = await cluster.settle(cluster.live.fetch("/v1/cluster/traffic", {}, 0));
    const { nodes } = (await response.json()) as { nodes: MemberTraffic[] };
    return nodes.find(({ id }) => id === cluster.live.nodes[at]?.nodeId);
  };
  await cluster.settle(cluster.live.fetch("/v1/kv/default/k", { method: "PUT", body: "v" }, 2));
  await cluster.settle(cluster.live.fetch("/v1/kv/default/none", {}, 2));
  const far = await ask(2);
  if (far?.status !== "ok") throw new Error(`The node in us is ${far?.status}`);
  const bucket = far.boundsMs.indexOf(100);
  const buckets = [...far.boundsMs, 0].map((_, index) => (index === bucket ? 1 : 0));
  expect(far.operations.filter(({ name }) => name !== "other")).toEqual([
    { name: "get", clientErrors: 1, serverErrors: 0, buckets },
    { name: "put", clientErrors: 0, serverErrors: 0, buckets },
  ]);
  expect(far.roundTrips.map(({ region, ms }) => [region, Math.round(ms)])).toEqual([["eu", 80]]);
  cluster.silent.add(2);
  expect((await ask(2))?.status).toBe("unreachable");
  expect((await ask(1))?.status).toBe("ok");
});

/** Each member's id says how it behaves. */
function pollOf(responses: Record<string, () => WireFields>) {
  const asked: string[] = [];
  const members = ["self", ...Object.keys(responses)].map(
    (id) => ({ id, region: "eu", state: id === "down" ? "down" : "up" }) as MemberStatus,
  );
  const poll = new TrafficPoll({
    clock: new VirtualClock(),
    membership: { self: "self" as NodeId, members: () => members },
    incarnation: 1,
    totals: () => ({ boundsMs: [], operations: [] }),
    roundTripMs: (node) => ({ down: 900, refusing: 7 })[node as string],
    channel: {
      send: (node) => {
        asked.push(node);
        return Promise.resolve().then(responses[node]);
      },
      sendTo: () => Promise.reject(new Error("not used")),
    },
  });
  return { poll, asked };
}

test("a refusal, a malformed report and a node that is down spoil only their own entries", async () => {
  const { poll, asked } = pollOf({
    refusing: () => {
      throw new PeerError("refused", "overloaded", "Too many messages");
    },
    malformed: () => [1, 1, [], [["get", -1, 0, []]], []],
    down: () => [],
  });
  expect(await poll.ofMembers()).toMatchObject([
    { status: "ok", roundTrips: [{ region: "eu", ms: 7 }] },
    { status: "unreachable" },
    { status: "unreachable" },
    { status: "unreachable" },
  ]);
  expect(asked).toEqual(["refusing", "malformed"]);
});

test("concurrent callers share their messages", async () => {
  const { poll, asked } = pollOf({ peer: () => [1, 1, [], [], []] });
  await Promise.all(Array.from({ length: 50 }, () => poll.ofMembers()));
  expect(asked).toHaveLength(2);
});
