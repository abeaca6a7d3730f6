/** A node that also runs on a copy of its disk. */
import { expect, test } from "bun:test";
import { COPY, ORIGINAL, Twins } from "../../support/twins.ts";

async function start(): Promise<Twins> {
  const twins = new Twins();
  await twins.cluster.settle(twins.cluster.live.ready());
  await twins.cluster.pass(5_000);
  expect(await twins.put(ORIGINAL, "before")).toBe(204);
  twins.copyDisk();
  return twins;
}

test("a copy is never ready while its only peer hears of the original", async () => {
  const twins = await start();
  for (const link of ["0>2", "2>0", "1>3", "3>1"]) twins.cluster.cut.add(link);
  twins.cluster.live.add("eu");
  for (let step = 0; step < 120; step++) {
    if (step === 60) twins.restart(COPY);
    await twins.cluster.pass(200);
    expect([step, await twins.isReady(ORIGINAL), await twins.isReady(COPY)]).toEqual([
      step,
      true,
      false,
    ]);
  }
});

test("a copy replaces an isolated original: one serves when they meet, and no write is lost", async () => {
  const twins = await start();
  const { silent, live } = twins.cluster;
  silent.add(0);
  expect(await twins.put(ORIGINAL, "not-copied")).toBe(204);
  silent.clear();
  silent.add(ORIGINAL);
  live.add("eu");
  await twins.supervise(20);
  expect(await twins.put(COPY, "by-copy")).toBe(204);
  expect(await twins.put(ORIGINAL, "isolated", "one")).toBe(204);
  silent.clear();
  await twins.supervise(15);
  expect([await twins.isReady(ORIGINAL), await twins.isReady(COPY)]).toEqual([false, true]);
  expect(await twins.put(ORIGINAL, "refused", "one")).toBe(503);
  await twins.expectKeys("before", "not-copied", "by-copy");
  // A write that only the original has acknowledged returns with its disk.
  twins.kill(COPY);
  twins.restart(ORIGINAL);
  await twins.cluster.pass(40_000);
  await twins.expectKeys("before", "not-copied", "by-copy", "isolated");
});

test("a node that restarts at its address needs no second probe to be ready", async () => {
  const twins = await start();
  for (const downMs of [0, 15_000]) {
    twins.kill(ORIGINAL);
    await twins.cluster.pass(downMs);
    twins.restart(ORIGINAL);
    await twins.cluster.pass(1_000);
    expect(await twins.isReady(ORIGINAL)).toBe(true);
  }
});
