import { expect, test } from "bun:test";
import { SETTINGS_PATIENCE_MS } from "../../../../src/cluster/members/cluster-limits.ts";
import { type Broadcast, broadcast } from "../../../../src/cluster/replicated/broadcast.ts";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

const [A, B] = ["a", "b"] as [NodeId, NodeId];
const DEADLINE_MS = 5_000;
const never = (): Promise<never> => new Promise(() => undefined);

/** A stores at once, and B responds as given. Returns who had stored it when the broadcast ended, in virtual time. */
async function run(needed: number, deliverToB: Broadcast<"stored">["deliver"]) {
  const clock = new VirtualClock();
  const ended = broadcast<"stored">(clock, {
    members: [A, B],
    deliver: (node) => (node === A ? Promise.resolve("stored") : deliverToB(node)),
    isEnough: (outcomes, isAwaiting) => !isAwaiting && outcomes.size >= needed,
    deadlineMs: DEADLINE_MS,
  }).then((outcomes) => ({ outcomes, atMs: clock.monotonicMs() }));
  await clock.run(2 * DEADLINE_MS);
  const { outcomes, atMs } = await ended;
  return { stored: [...outcomes.keys()], atMs };
}

function failing(times: number) {
  const member = {
    attempts: 0,
    deliver: () => Promise.resolve(++member.attempts > times ? ("stored" as const) : null),
  };
  return member;
}

test("a member that is needed is retried until it stores the change", async () => {
  expect(await run(2, failing(2).deliver)).toEqual({ stored: [A, B], atMs: 500 });
});

test("a member that is not needed delays nothing by failing, and is still retried", async () => {
  const member = failing(2);
  expect(await run(1, member.deliver)).toEqual({ stored: [A], atMs: 0 });
  expect(member.attempts).toBe(3);
});

test("retries end before the deadline", async () => {
  const member = failing(Number.POSITIVE_INFINITY);
  expect(await run(2, member.deliver)).toEqual({ stored: [A], atMs: DEADLINE_MS - 250 });
  expect(member.attempts).toBe(DEADLINE_MS / 250);
});

test("a silent member is awaited briefly, or until the deadline if it is needed", async () => {
  expect(await run(1, never)).toEqual({ stored: [A], atMs: SETTINGS_PATIENCE_MS });
  expect(await run(2, never)).toEqual({ stored: [A], atMs: DEADLINE_MS });
});
