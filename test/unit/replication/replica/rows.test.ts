import { expect, test } from "bun:test";
import { DiskFullError } from "../../../../src/env/disk.ts";
import type { Needs } from "../../../../src/replication/replica/context.ts";
import { committedScan } from "../../../../src/replication/replica/rows.ts";

/** A scan of three reads. Each sees a new commit batch, and returns its sequence. */
async function scan(rolledBack: readonly number[]): Promise<{ rows: number[]; events: string }> {
  let sequence = 0;
  let events = "";
  const store = {
    lastSequence: () => sequence,
    isDurable: () => false,
    whenDurable: async (awaited: number) => {
      await new Promise((resolve) => setTimeout(resolve, 0));
      events += "s";
      if (rolledBack.includes(awaited)) throw new DiskFullError("full");
    },
  };
  const next = (): number => {
    events += "r";
    return ++sequence;
  };
  const r = { store } as unknown as Needs<"store">;
  const rows = await committedScan(r, async (read) => [
    await read(next),
    await read(next),
    await read(next),
  ]);
  return { rows, events };
}

// Waiting after each read limited a rebuild beside saturating writes to one shard for two fsyncs.
test("a scan reads on during an fsync, and ends only when all that it saw is durable", async () => {
  expect(await scan([])).toEqual({ rows: [1, 2, 3], events: "rrrsss" });
});

test("a scan that saw a rolled-back batch runs again, one commit at a time", async () => {
  expect(await scan([1])).toEqual({ rows: [4, 5, 6], events: "rrrsssrsrsrs" });
});
