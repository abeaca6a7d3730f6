/** The schedules and a few random worlds of `npm run campaign -- sim-founders`, and what a waiting node tells its operator. */
import { expect, test } from "bun:test";
import { FOUNDERS_LISTEN_MS } from "../../../src/cluster/members/cluster-limits.ts";
import type { NodeConfig } from "../../../src/config/node-config.ts";
import { createTestHasher } from "../../support/hasher.ts";
import { peerUrlOf } from "../sim-network.ts";
import { type FoundingOptions, FoundingWorld } from "./founding-world.ts";
import { judgeOutcome } from "./outcome.ts";
import { CALM_FOUNDERS, runFounding } from "./run-founding.ts";
import { FOUNDING_SCHEDULES } from "./schedules.ts";

const hasher = await createTestHasher();
const [A, B, C] = [peerUrlOf(0), peerUrlOf(1), peerUrlOf(2)];
const ALIAS = "http://pod.node-0:7071";

const worldOf = (options: Partial<FoundingOptions> = {}): FoundingWorld =>
  new FoundingWorld({ ...CALM_FOUNDERS, ...options }, hasher);

async function expectReady(world: FoundingWorld, withinMs = 5_000): Promise<void> {
  const reasons = () => Promise.all(world.machines.map(({ index }) => world.whyNotReady(index)));
  await world.run(withinMs, async () => (await reasons()).every((reason) => reason === null));
  expect(await reasons()).toEqual(world.machines.map(() => null));
  expect([world.clusters.size, world.violations]).toEqual([1, []]);
}

const logged = (world: FoundingWorld, event: string) =>
  world.logs.filter((line) => line.event === event);

test.each(FOUNDING_SCHEDULES.map(({ name }) => name))("the schedule %s passes", async (name) => {
  expect((await runFounding(name, 1, hasher)).violations).toEqual([]);
});

// In 216, the cluster's only member loses its disk, and only a node outside the list has its layout.
test.each([1, 2, 216])("the random world %d forms one cluster", async (seed) => {
  expect((await runFounding("random", seed, hasher)).violations).toEqual([]);
});

// Regression: it said only "no layout yet".
test("a founder that crashed while it joined names the next step, once the first has lost its disk", async () => {
  const world = worldOf();
  world.start(0, 1, 2);
  await world.run(5_000, () => world.reservationOf(1) !== null, 1);
  world.crash(2);
  // It stores the cluster's id, and crashes at the layout.
  world.at(1).commitsLeft = 1;
  await world.run(5_000, () => !world.isUp(1));
  expect([world.at(1).clusterId !== undefined, world.layoutOf(1)]).toEqual([true, null]);
  world.loseDisk(0);
  await judgeOutcome(world);
  expect(world.violations).toEqual([]);
  expect([...world.reached]).toContain("advice from a founder without a layout");
});

test("all nodes name the missing founder, and are ready within seconds of its start", async () => {
  const world = worldOf({ others: 1 });
  world.start(0, 1, 3);
  await world.run(20_000);
  const reason = `${C} cannot be reached (simulated: connection refused)`;
  for (const node of [0, 1, 3]) {
    expect(await world.whyNotReady(node)).toBe(`waiting for founders: ${reason}`);
  }
  world.start(2);
  await expectReady(world);
  expect(logged(world, "waiting-for-founders").map(({ fields }) => fields)).toEqual(
    Array(3).fill({ reason }),
  );
  expect([...logged(world, "not-joined"), ...logged(world, "no-peer-found")]).toEqual([]);
});

// Regression: they created a second cluster beside the running member. After 40 s, its one call met a stale session.
test.each([0, 40_000])(
  "founders that all return empty after %d ms find the only surviving member",
  async (awayMs) => {
    const config = { bootstrapExpect: 4, foundersListenMs: FOUNDERS_LISTEN_MS };
    const world = worldOf({ others: 1, config });
    world.start(0, 1, 2, 3);
    await expectReady(world, FOUNDERS_LISTEN_MS + 5_000);
    await world.run(5_000);
    for (const node of [0, 1, 2]) world.loseDisk(node);
    await world.run(awayMs);
    world.start(0, 1, 2);
    await world.run(20_000, () => world.machines.every(({ clusterId }) => clusterId !== undefined));
    expect(world.machines.map(({ clusterId }) => clusterId)).toEqual(
      Array(4).fill(world.at(3).clusterId),
    );
  },
);

test("founders that are started one after another do not wait again for the last", async () => {
  const world = worldOf({ config: { foundersListenMs: FOUNDERS_LISTEN_MS } });
  world.start(0, 1);
  await world.run(FOUNDERS_LISTEN_MS);
  world.start(2);
  await expectReady(world);
});

const MISTAKES: [string, Partial<NodeConfig>][] = [
  ["does not accept this node's cluster secret", { secrets: [new Uint8Array(32).fill(1)] }],
  [`has another list, ${B},${A},${C}: `, { founders: [B, A, C] }],
  [`has another list, ${ALIAS},${B},${C}: `, { founders: [ALIAS, B, C] }],
  ["was started without --founders", { founders: [], join: [A] }],
  ["is a gateway", { role: "gateway" }],
  ["looks for an existing cluster", { join: [A] }],
  ["looks for an existing cluster", { replace: "gone" }],
];

test.each(MISTAKES)(
  "a founder that %s holds up the cluster until it is corrected",
  async (text, config) => {
    const world = worldOf();
    world.at(1).config = config;
    world.start(0, 1, 2);
    await world.run(1_500);
    expect(await world.whyNotReady(0)).toContain(`waiting for founders: ${B} ${text}`);
    expect([0, 1, 2].map((node) => world.reservationOf(node))).toEqual([null, null, null]);
    world.crash(1);
    world.at(1).config = {};
    world.start(1);
    await expectReady(world);
  },
);

test("a node that is listed twice, and a copy of a data directory, are told apart", async () => {
  const twice = worldOf({ founders: 1, config: { founders: [A, ALIAS] } });
  twice.start(0);
  const copied = worldOf();
  copied.at(2).id = copied.at(1).id;
  copied.start(0, 1, 2);
  for (const world of [twice, copied]) await world.run(1_000);
  expect(await twice.whyNotReady(0)).toContain(`${ALIAS} is the same node as ${A}`);
  expect(await copied.whyNotReady(0)).toContain(`${C} has a copy of the data directory of ${B}`);
});

test("a proxy's 503 is not taken for a cluster, and a node need not reach its own address", async () => {
  const world = worldOf();
  const unavailable = { status: 503, auth: "", body: new Uint8Array(0) };
  world.proxy = (transport, from) => ({
    call: (request) =>
      request.url === peerUrlOf(from) || (request.url === C && !world.isUp(2))
        ? Promise.resolve(unavailable)
        : transport.call(request),
  });
  world.start(0, 1);
  await world.run(1_000);
  expect(await world.whyNotReady(0)).toContain(`waiting for founders: ${C} responds, but not as`);
  world.start(2);
  await expectReady(world);
});

test("a node that wrongly advertises the only founder's address creates nothing", async () => {
  const world = worldOf({ founders: 1, others: 1 });
  world.at(1).config = { peerUrl: A };
  world.start(0, 1);
  await world.run(2_000);
  expect([world.at(1).clusterId, world.violations]).toEqual([world.at(0).clusterId, []]);
});

test("a single founder recognises itself under another name, also when it recovers", async () => {
  const world = worldOf({ founders: 1, config: { founders: [ALIAS] } });
  world.start(0);
  await expectReady(world, 500);
  world.crash(0);
  // As in a restored backup. The node must not wait for a peer at its own other name.
  world.at(0).disk.mark({ "cluster/id": null });
  world.start(0);
  await expectReady(world);
  expect(logged(world, "layout-recovered")).toHaveLength(1);
});

test("--founders can be added to a cluster node by node, and the first may then lose its disk", async () => {
  const world = worldOf();
  for (const { index } of world.machines) {
    world.at(index).config = { founders: [], join: index === 0 ? [] : [A] };
  }
  world.start(0, 1, 2);
  // This cluster was created without reservations.
  world.violations.length = 0;
  await expectReady(world);
  for (const machine of world.machines) {
    world.crash(machine.index);
    machine.config = {};
    world.start(machine.index);
    await expectReady(world);
  }
  const { id } = world.at(0);
  world.loseDisk(0);
  world.at(0).config = { replace: id };
  world.start(0);
  await expectReady(world, 60_000);
});

test("after two founders have lost their disks, a forced layout takes their successors in", async () => {
  const world = worldOf();
  world.start(0, 1, 2);
  await expectReady(world);
  const lost = [world.at(0).id, world.at(1).id];
  for (const node of [0, 1]) world.loseDisk(node);
  world.start(0, 1);
  await world.run(20_000);
  expect(await world.whyNotReady(0)).toMatch(/^not admitted: No majority of the voters/);
  void world.at(2).process?.node?.rebalancer.force(lost);
  await expectReady(world, 60_000);
});
