/** Gossip with heartbeats, beside a cluster that has the same random choices and gossips whole entries. */
import { describe, expect, test } from "bun:test";
import { GOSSIP } from "../../../../src/cluster/members/gossip.ts";
import { ClusterWorld, seededRandom, type TestNode } from "../../../support/cluster-world.ts";
import { withWholeEntries } from "../../../support/whole-gossip.ts";

const STEP_MS = 50;

function nodeAt(world: ClusterWorld, index: number): TestNode {
  const node = world.nodes[index];
  if (node === undefined) throw new Error(`no node ${index}`);
  return node;
}

async function steadyWorld(size: number) {
  const world = new ClusterWorld();
  for (let index = 0; index < size; index++) world.add({ bootstrapExpect: size });
  const isFormed = () => world.nodes.every((node) => !node.cluster.refusesWrites());
  await world.until(isFormed, 60_000, "the cluster forms");
  await world.runFor(10_000);
  return world;
}

/** Loses this share of the gossip requests and responses. */
function loseGossip(world: ClusterWorld, percent: number): void {
  const random = seededRandom(7);
  world.interfere = (_from, _to, kind) =>
    kind === "gossip" && random.below(100) < percent ? null : undefined;
}

/** Each change of what `observe` returns, with its time. */
async function timeline(world: ClusterWorld, forMs: number, observe: () => unknown) {
  const changes: (readonly [atMs: number, seen: string])[] = [];
  for (let atMs = 0; atMs < forMs; atMs += STEP_MS) {
    const seen = JSON.stringify(observe());
    if (seen !== changes.at(-1)?.[1]) changes.push([atMs, seen]);
    await world.runFor(STEP_MS);
  }
  return changes;
}

/** Expects the same timeline with whole entries and with heartbeats. Returns the last observation. */
async function compare(size: number, run: (world: ClusterWorld) => ReturnType<typeof timeline>) {
  const whole = await withWholeEntries(async () => run(await steadyWorld(size)));
  expect(whole.length).toBeGreaterThan(1);
  expect(await run(await steadyWorld(size))).toEqual(whole);
  return JSON.parse(whole.at(-1)?.[1] ?? "");
}

describe.each([0, 20])("with %d percent of gossip lost, heartbeats are as fast", (percent) => {
  test("at finding a dead member", async () => {
    const states = await compare(8, (world) => {
      loseGossip(world, percent);
      const dead = nodeAt(world, 7);
      world.kill(dead);
      const others = world.nodes.slice(0, 7);
      return timeline(world, 20_000, () => others.map(({ cluster }) => cluster.liveness(dead.id)));
    });
    expect(states).toEqual(Array(7).fill("down"));
  });

  test("at spreading a member's load and report", async () => {
    const seen = await compare(8, (world) => {
      loseGossip(world, percent);
      const node = nodeAt(world, 5);
      world.clock.after(1_000, () => Object.assign(node, { freeBytes: 4_096 }));
      world.clock.after(3_000, () => Object.assign(node, { keys: 3 }));
      return timeline(world, 8_000, () =>
        world.nodes.map(({ cluster }) => {
          const { keys, report } = cluster.members().find(({ id }) => id === node.id) ?? {};
          return { keys, freeBytes: report?.process?.freeBytes, sequence: report?.sequence };
        }),
      );
    });
    expect(seen).toMatchObject(Array(8).fill({ keys: 3, freeBytes: 4_096 }));
  });

  test("at agreeing on the time", async () => {
    const offsets = await compare(8, (world) => {
      loseGossip(world, percent);
      nodeAt(world, 2).clock.jump(60_000);
      return timeline(world, 10_000, () =>
        world.nodes.map(({ cluster: { clocks } }) => ({
          aheadMs: clocks.agreed().passedMs - world.clock.wallMs(),
          isOff: clocks.isOff,
        })),
      );
    });
    expect(offsets).toMatchObject(offsets.map((_: unknown, at: number) => ({ isOff: at === 2 })));
  });

  test("at revoking a token on a member that has missed the revocation", async () => {
    const id = "1".repeat(16);
    const revoked = await compare(8, async (world) => {
      const { access } = nodeAt(world, 0).cluster;
      const token = { id, digest: new Uint8Array(32), name: "shop", expiresAtMs: 0 };
      const grants = [{ allow: ["read"], namespace: "*", prefix: "" }] as const;
      await world.settle(access.create({ ...token, grants }));
      world.interfere = (from, to, kind) =>
        kind === "tokens" && (from === 4 || to === 4) ? null : undefined;
      await world.settle(access.revoke(id));
      loseGossip(world, percent);
      const isRevoked = ({ cluster }: TestNode) => cluster.access.find(id)?.isRevoked;
      return timeline(world, 10_000, () => world.nodes.map(isRevoked));
    });
    expect(revoked).toEqual(Array(8).fill(true));
  });

  test("at telling a process that another one has its id", async () => {
    const replaced = await compare(8, (world) => {
      loseGossip(world, percent);
      const original = nodeAt(world, 1);
      // A copy that does not ask first can only be found by gossip.
      const copy = world.clone(original, false);
      return timeline(world, 5_000, () => [original.replaced, copy.replaced]);
    });
    expect(replaced).toEqual([1, 0]);
  });
});

/** The bytes of the fields of all gossip in this time. */
async function gossipBytes(world: ClusterWorld, forMs: number): Promise<number> {
  let total = 0;
  world.interfere = (_from, _to, kind, _isResponse, bytes) => {
    if (kind === "gossip") total += bytes;
    return undefined;
  };
  await world.runFor(forMs);
  return total;
}

test("12 idle members gossip less than a quarter of the bytes, although their disks fill", async () => {
  const bytes = async (): Promise<number> => {
    const world = await steadyWorld(12);
    const fill = (): void => {
      for (const node of world.nodes) node.freeBytes = 2 ** 40 - world.clock.monotonicMs();
      world.clock.after(400, fill);
    };
    fill();
    return gossipBytes(world, 5_000);
  };
  expect(await bytes()).toBeLessThan((await withWholeEntries(bytes)) / 4);
});

test("a peer that was restarted unnoticed gets the whole entries one round trip after the heartbeats", async () => {
  const world = await steadyWorld(2);
  const requests: { atMs: number; entries: number; heartbeats: number; isRepeat: boolean }[] = [];
  // Past the comparison of all counters, so that the next request has both entries.
  await world.runFor(2_000);
  // Its own requests would announce the new process.
  world.interfere = (from, _to, _kind, isResponse) =>
    from === 1 && !isResponse ? null : undefined;
  await world.runFor(10);
  world.restart(nodeAt(world, 1));
  world.onMessage = (from, _to, kind, fields) => {
    if (kind !== "gossip" || from !== 0) return;
    const { entries, compressed } = GOSSIP.request.decode(fields);
    const heartbeats = compressed?.heartbeats.length ?? 0;
    const isRepeat = compressed?.hasMissed ?? false;
    requests.push({
      atMs: world.clock.monotonicMs(),
      entries: entries.length,
      heartbeats,
      isRepeat,
    });
  };
  await world.until(() => requests.length >= 2, 1_000, "two requests");
  const atMs = requests[0]?.atMs ?? 0;
  expect(requests).toEqual([
    { atMs, entries: 0, heartbeats: 2, isRepeat: false },
    {
      atMs: atMs + 2 * world.latencyMs,
      entries: 2,
      heartbeats: 0,
      isRepeat: true,
    },
  ]);
  await world.runFor(2_000);
  expect(requests.at(-1)?.heartbeats).toBeGreaterThan(0);
});
