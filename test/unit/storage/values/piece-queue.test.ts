import { expect, test } from "bun:test";
import { Scheduler } from "../../../../src/env/scheduler.ts";
import { PieceQueue } from "../../../../src/storage/values/piece-queue.ts";
import { eagerScheduler, TurnClock } from "../../../support/store-bench.ts";

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test.each(["read", "write"] as const)(
  "a replica's %s goes before a client's, and background work gets every fifth turn",
  async (kind) => {
    const queue = new PieceQueue(eagerScheduler());
    const busy = Promise.withResolvers<void>();
    for (let i = 0; i < 2; i++) void queue.join(kind, "client")(() => busy.promise);
    const order: string[] = [];
    for (const priority of ["transfer-values", "client", "replica"] as const) {
      for (let i = 0; i < 5; i++)
        void queue.join(kind, priority)(async () => order.push(priority.charAt(0)));
      await settle();
    }
    busy.resolve();
    await settle();
    expect(order.join("")).toBe("rrrrtrccctccttt");
  },
);

test("a background piece waits for the scheduler without a permit, and is charged", async () => {
  const clock = new TurnClock();
  const scheduler = new Scheduler(clock, () => 0);
  const queue = new PieceQueue(scheduler);
  const done: string[] = [];
  for (const priority of ["scrub", "scrub", "client"] as const) {
    void queue.join("read", priority)(async () => done.push(priority));
  }
  await settle();
  expect(done).toEqual(["client"]);
  while (clock.endTurn() > 0) await settle();
  expect([done.length, ...scheduler.spentMs]).toEqual([3, ["scrub", 3]]);
});

test("reads go on while writes hang", async () => {
  const queue = new PieceQueue(eagerScheduler());
  for (let i = 0; i < 5; i++)
    void queue.join("write", "replica")(() => new Promise(() => undefined));
  expect(await queue.join("read", "client")(async () => "read")).toBe("read");
});
