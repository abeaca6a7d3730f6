import { expect, test } from "bun:test";
import { ValueMover } from "../../../src/storage/value-mover.ts";
import { eagerScheduler, TurnClock } from "../../support/store-bench.ts";

type Parts = ConstructorParameters<typeof ValueMover>;

test("the scan of all rows after a crash is charged as housekeeping", async () => {
  const clock = new TurnClock();
  const scheduler = eagerScheduler(clock);
  const scanHeads = () => {
    clock.nowMs += 8;
    return { rows: [], sequence: 0 };
  };
  const rows = { scanHeads, namespaceAfter: () => null, readAhead: { isActive: false } };
  const walk = { store: rows, scheduler, cursors: [], hasLayout: () => true };
  const store = { walk } as unknown as Parts[0];
  await new ValueMover(store, {} as Parts[1], true).step();
  expect([...scheduler.spentMs]).toEqual([["value-files", 8]]);
});
