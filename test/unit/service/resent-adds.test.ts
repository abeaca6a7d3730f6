import { expect, test } from "bun:test";
import type { ReplicatedStore } from "../../../src/replication/replica/replicated-store.ts";
import type { ChangeOutcome, ChangeRequest } from "../../../src/replication/replica/requests.ts";
import { ResentAdds } from "../../../src/service/resent-adds.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";

test("the copy of an add waits for the first only until its own deadline, and is not executed", async () => {
  const clock = new VirtualClock();
  let executed = 0;
  const change = (): Promise<ChangeOutcome> => new Promise(() => executed++);
  const adds = new ResentAdds({ change } as unknown as ReplicatedStore, clock);
  const add = { namespace: { id: 1, kind: "counters" }, key: { text: "k" }, change: { by: 1 } };
  const fields = { writeId: { lane: "a", sequence: 1, issuedMs: 0 } };
  void adds.change({ ...add, timeoutMs: 5_000 } as ChangeRequest, fields);
  const outcomes: ChangeOutcome[] = [];
  void adds
    .change({ ...add, timeoutMs: 300 } as ChangeRequest, fields)
    .then((outcome) => outcomes.push(outcome));
  await clock.run(clock.monotonicMs() + 301);
  expect(outcomes).toMatchObject([{ status: "quorum-not-reached", indeterminate: true }]);
  expect(executed).toBe(1);
});
