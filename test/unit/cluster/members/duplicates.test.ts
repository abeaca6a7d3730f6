/** Two processes with one id, on a network where some peers cannot reach the one that is in service. */
import { expect, test } from "bun:test";
import { type ClusterWorld, formedWorld, type TestNode } from "../../../support/cluster-world.ts";

const [ORIGINAL, COPY] = [1, 3];

async function start(): Promise<{ world: ClusterWorld; original: TestNode }> {
  const world = await formedWorld(3);
  await world.runFor(5_000);
  return { world, original: world.nodes[ORIGINAL] as TestNode };
}

function serves({ running, cluster }: TestNode): boolean {
  return running && !cluster.refusesWrites();
}

/** Loses the requests on links such as `0>1`. */
function cut(world: ClusterWorld, ...links: readonly string[]): void {
  world.interfere = (from, to, _kind, isResponse) =>
    !isResponse && links.includes(`${from}>${to}`) ? null : undefined;
}

const NETWORKS = {
  "its only peer hears of the original through another": ["0>1", "1>0", "3>2", "2>3"],
  "the original sends heartbeats but no peer reaches it": ["0>1", "2>1"],
};

for (const [name, links] of Object.entries(NETWORKS)) {
  test(`a copy stays out of service, also after restarts, if ${name}`, async () => {
    const { world, original } = await start();
    cut(world, ...links);
    const copy = world.clone(original);
    for (let starts = 1; starts <= 3; starts++) {
      // Until then the copy check keeps it from serving.
      await world.runFor(2_900);
      expect(serves(copy)).toBe(false);
      await world.runFor(15_000);
      expect([serves(original), serves(copy), copy.running]).toEqual([true, false, true]);
      expect(world.logged("node-id-in-use").length).toBe(starts);
      world.restart(copy);
    }
    world.kill(original);
    await world.runFor(15_000);
    expect(serves(copy)).toBe(true);
  });
}

test("a copy that has seen a heartbeat and then reaches nobody waits until a peer responds", async () => {
  const { world, original } = await start();
  cut(world, "0>1", "2>1");
  const copy = world.clone(original);
  await world.until(() => !serves(copy), 3_000, "it saw a heartbeat");
  cut(world, "0>1", "2>1", "3>0", "3>2");
  world.kill(original);
  await world.runFor(20_000);
  expect([serves(copy), copy.running]).toEqual([false, true]);
  cut(world);
  await world.until(() => serves(copy), 20_000, "it serves");
});

test("a superseded process exits only when a peer tells it that the heartbeats have stopped", async () => {
  const { world, original } = await start();
  cut(world, `0>${COPY}`, `2>${COPY}`);
  const copy = world.clone(original, false);
  await world.runFor(20_000);
  expect([serves(copy), serves(original), original.running]).toEqual([true, false, true]);
  cut(world, "1>0", "1>2");
  world.kill(copy);
  await world.runFor(20_000);
  expect(original.running).toBe(true);
  cut(world);
  await world.until(() => !original.running, 20_000, "it ended");
});
