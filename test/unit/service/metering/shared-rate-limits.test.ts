/** The limiters of a machine's members, joined by the local channel in memory. */
import { expect, test } from "bun:test";
import { parseNodeId } from "../../../../src/core/base/ids.ts";
import { NamespaceLimiter } from "../../../../src/service/namespace-limiter.ts";
import type { ClientOperation } from "../../../../src/service/operation.ts";
import { createHttpWorld, settingsWith } from "../../../support/http-world.ts";
import { MemoryChannel } from "../../../support/memory-channel.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

const MEMBERS = 4;
const STEP_MS = 5;

/** A member, a token, and the gets that it sends there in each step. */
type Flow = readonly [member: number, token: string, gets: number];

async function createMachine(perSecond: number | null) {
  const world = await createHttpWorld();
  world.settings.set(1, settingsWith({ requestsPerSecondPerNode: perSecond }));
  const clock = new VirtualClock();
  const channel = new MemoryChannel(clock, MEMBERS);
  const limiters: NamespaceLimiter[] = [];
  const start = (index: number): void => {
    const localChannel = channel.join(index, parseNodeId(String(index + 1).repeat(32)));
    limiters[index] = new NamespaceLimiter({
      ...world.deps,
      env: { ...world.env, clock },
      localChannel,
    });
  };
  for (let index = 0; index < MEMBERS; index++) start(index);
  await clock.run(2_000);
  const isLetIn = (member: number, id: string): boolean => {
    const get = { kind: "get", namespace: "default", key: "k", permit: { id } } as ClientOperation;
    return "count" in (limiters[member]?.enter(get, false) ?? {});
  };
  /** Returns how many of each flow's gets were let in. All members decide before they hear of each other. */
  const run = async (ms: number, flows: readonly Flow[]): Promise<number[]> => {
    const counts = flows.map(() => 0);
    for (let step = 0; step < ms / STEP_MS; step++) {
      flows.forEach(([member, token, gets], flow) => {
        for (let i = 0; i < gets; i++)
          counts[flow] = (counts[flow] ?? 0) + Number(isLetIn(member, token));
      });
      await clock.run(clock.monotonicMs() + STEP_MS);
    }
    return counts;
  };
  return { channel, start, run };
}

const sum = (counts: readonly number[]): number => counts.reduce((a, b) => a + b, 0);
const everywhere = (gets: number): Flow[] =>
  Array.from({ length: MEMBERS }, (_, member) => [member, "a", gets]);

test("one member can use the whole limit, also in one burst", async () => {
  const { run } = await createMachine(100);
  expect(await run(STEP_MS, [[2, "a", 150]])).toEqual([100]);
  expect(await run(2_000, [[2, "a", 5]])).toEqual([200]);
});

for (const [perSecond, gets] of [
  [100, 2],
  [2_000, 20],
] as const) {
  test(`all members together get a limit of ${perSecond} once`, async () => {
    const { run } = await createMachine(perSecond);
    const total = sum(await run(2_000, everywhere(gets)));
    // The bucket's content, and two seconds' allowance. Each member may add what it has not told yet, and one step's.
    expect(total).toBeGreaterThan(2.97 * perSecond);
    expect(total).toBeLessThanOrEqual(3 * perSecond + (MEMBERS - 1) * (perSecond / 100 + gets));
  });
}

test("what members let in at the same moment is paid back", async () => {
  const { run } = await createMachine(100);
  expect(sum(await run(STEP_MS, everywhere(100)))).toBe(400);
  expect(sum(await run(2_900, everywhere(1)))).toBe(0);
});

test("a token on one member gets its share, although another floods the others", async () => {
  const { run } = await createMachine(100);
  const flows: Flow[] = [[0, "light", 1], ...everywhere(3).slice(1)];
  await run(3_000, flows);
  const [light = 0, ...heavy] = await run(2_000, flows);
  expect(Math.abs(light - 100)).toBeLessThanOrEqual(5);
  expect(Math.abs(sum(heavy) - 100)).toBeLessThanOrEqual(5);
});

test("a member that has restarted does not take the whole limit from then on", async () => {
  const { run, start } = await createMachine(100);
  await run(2_000, everywhere(1));
  start(3);
  await run(2_000, everywhere(1));
  for (const count of await run(2_000, everywhere(1))) expect(count).toBeGreaterThan(25);
});

test("a member that was paused does not pay for the past, and learns of the present", async () => {
  const { run, channel } = await createMachine(100);
  await run(100, everywhere(1));
  channel.freeze(3);
  await run(4_000, everywhere(1).slice(0, 3));
  channel.thaw(3);
  const soon = await run(1_000, everywhere(1));
  for (const count of soon) expect(count).toBeGreaterThan(15);
  expect(sum(soon)).toBeLessThan(110);
});

test("without a limit, members tell each other nothing", async () => {
  const { run, channel } = await createMachine(null);
  const before = channel.writes;
  await run(200, everywhere(5));
  expect(channel.writes).toBe(before);
});
