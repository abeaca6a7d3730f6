/** Every sort of plain write waits for a second host. second-host.test.ts has the choice of that host. */
import { describe, expect, test } from "bun:test";
import { PeerError } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { sleep } from "../../../../src/env/worker.ts";
import { COUNTERS, Counter } from "../../../support/counter-requests.ts";
import { done } from "../../../support/hint-cluster.ts";
import { LargeCluster, largeBytes } from "../../../support/large-cluster.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import type { PutOptions } from "../../../support/replication-cluster.ts";

/** Within the patience of the cluster's nodes. */
const SLOW_MS = 40;
const ALL = { consistency: { level: "all" } } as const;
const LOCAL = { consistency: { level: "local-quorum" } } as const;

type Options = ConstructorParameters<typeof LargeCluster>[1];

/** Nodes 0 to 2 own every key. `hosts` has a letter for each node, and writes reach the host `y` slowly. */
function cluster(hosts: string, options: Options = {}, regions = ["eu", "eu", "eu", "eu"]) {
  const world = new LargeCluster(regions, options);
  const ring = new RebalancingRing(world);
  ring.give([0, 1, 2]);
  for (const [at, node] of world.nodes.entries()) {
    world.hosts.set(node.id, hosts[at] as string);
    // Otherwise every ack is unusual, and no put ends within its group.
    for (const { id, replication } of world.nodes)
      node.replication.actors.learn(id, replication.actors.own);
    if (hosts[at] !== "y") continue;
    for (const kind of ["write", "writeSlice", "hint"] as const) {
      const inner = node.handlers[kind];
      node.handlers[kind] = (...call) =>
        sleep(world.clock, SLOW_MS).then(() => inner?.(...call) ?? []);
    }
  }
  return { world, ring };
}

function rowOf(world: LargeCluster, at: number, key = "k") {
  return world.node(at).store.rows.get(world.key(key).id)?.record;
}

/** Whether the node has the coordinator's row at the moment of the outcome, which must be a success. */
function holdsAtEnd(
  world: LargeCluster,
  write: Promise<{ status: string }>,
  at = 2,
  key = "k",
): Promise<boolean> {
  const dotsAt = (index: number) =>
    JSON.stringify(rowOf(world, index, key)?.siblings.map(({ stamp }) => stamp));
  return write.then(({ status }) => {
    expect(["ok", "added"]).toContain(status);
    return rowOf(world, at, key) !== undefined && dotsAt(at) === dotsAt(0);
  });
}

function put(world: LargeCluster, at: number, options: PutOptions = {}, key = "k") {
  return world.node(at).coordinator.put(world.putRequest(key, "v", options));
}

async function deleteAfter(world: LargeCluster, first: Promise<unknown>) {
  await first;
  return world
    .node(0)
    .coordinator.put(world.putRequest("k", "", { deleted: true, contentType: "" }));
}

const add = (world: LargeCluster, options = {}) =>
  new Counter(world).begin(world.node(0), 1, options);

const WRITES: [string, (world: LargeCluster) => Promise<{ status: string }>, Options][] = [
  ["a put", (world) => put(world, 0), {}],
  ["a delete", (world) => deleteAfter(world, put(world, 0, ALL)), {}],
  ["a forwarded put", (world) => put(world, 3), {}],
  ["a judged put", (world) => put(world, 0, { ifNoneMatch: { any: true } }), {}],
  ["a forwarded, judged put", (world) => put(world, 3, { ifNoneMatch: { any: true } }), {}],
  ["a local-quorum put", (world) => put(world, 0, LOCAL), {}],
  ["a large put", (world) => world.beginPut(world.node(0), "k", largeBytes(1)), {}],
  ["an upload", (world) => world.upload(world.node(0), "k", largeBytes(1)), {}],
  ["an add", (world) => add(world), COUNTERS],
  ["a counter's delete", (world) => deleteAfter(world, add(world, ALL)), COUNTERS],
];

// A nearly full disk commits before it sends. With any other, small puts share their messages.
describe.each([false, true])("with nearly full disks: %p", (isTight) => {
  function start(...args: Parameters<typeof cluster>) {
    const started = cluster(...args);
    for (const { store } of started.world.nodes) store.isTight = isTight;
    return started;
  }

  test.each(WRITES)(
    "%s waits for a slow owner only as a second host",
    async (_, write, options) => {
      const holds = (hosts: string) => {
        const { world } = start(hosts, options);
        return world.settle(holdsAtEnd(world, write(world)));
      };
      expect([await holds("xxyx"), await holds("wxyx")]).toEqual([true, false]);
    },
  );

  test("each put of a batch waits", async () => {
    const { world } = start("xxyx");
    const holds = ["a", "b", "c"].map((key) =>
      holdsAtEnd(world, put(world, 0, { isBulk: true }, key), 2, key),
    );
    expect(await world.settle(Promise.all(holds))).toEqual([true, true, true]);
  });

  test("a local-quorum does not wait for another region, but a quorum does", async () => {
    const holds = (options: PutOptions) => {
      const { world } = start("xxyy", {}, ["eu", "eu", "us", "us"]);
      return world.settle(holdsAtEnd(world, put(world, 0, options)));
    };
    expect([await holds(LOCAL), await holds({})]).toEqual([false, true]);
  });

  test.each([
    ["one", 1],
    ["all", 3],
  ] as const)("%s asks no fallback", async (level, primary) => {
    const { world } = start("xxxy");
    const { acks } = done(await world.put(0, "k", "v", { consistency: { level } }));
    expect([acks, world.hints("k")]).toEqual([{ primary, fallback: 0, of: 3 }, []]);
  });

  test("during a rebalance, a put waits for a next owner on a second host", async () => {
    const holds = (hosts: string) => {
      const { world, ring } = start(hosts);
      ring.begin([0, 1, 3]);
      ring.adopt();
      return world.settle(holdsAtEnd(world, put(world, 0), 3));
    };
    expect([await holds("xxxy"), await holds("wxxy")]).toEqual([true, false]);
  });

  test.each([
    [1, true],
    [Number.POSITIVE_INFINITY, false],
  ])("a put succeeds if the second host refuses its layout %p times", async (times, holds) => {
    const { world } = start("xxyx");
    const { handlers } = world.node(2);
    const inner = handlers.write;
    let left = times;
    handlers.write = async (...call) => {
      if (left-- <= 0) return (await inner?.(...call)) ?? [];
      await sleep(world.clock, SLOW_MS);
      throw new PeerError("refused", "stale_layout", "a rebalance has begun");
    };
    expect(await world.settle(holdsAtEnd(world, put(world, 0)))).toBe(holds);
  });
});
