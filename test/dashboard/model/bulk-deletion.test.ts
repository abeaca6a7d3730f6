import { describe, expect, test } from "bun:test";
import { deleteAll } from "../../../src/dashboard/app/model/bulk-deletion.ts";
import { BULK_RETRIES_MAX } from "../../../src/dashboard/app/model/limits.ts";

/** Deletes 1,000 keys at a node that confirms those that `accept` returns. */
async function run(
  accept: (keys: readonly string[], batch: number) => readonly string[],
  { isTransient = true, stopsAfter = 1_000 } = {},
) {
  const left = new Set(Array.from({ length: 1_000 }, (_, index) => String(index)));
  let batches = 0;
  let pauses = 0;
  const end = await deleteAll(left, {
    send: async (keys) => ({ deleted: accept(keys, ++batches), reason: "refused", isTransient }),
    pause: async () => void pauses++,
    isStopped: () => batches >= stopsAfter,
    onProgress: () => undefined,
  }).then(
    () => "done",
    (error: Error) => error.message,
  );
  return { end, left: left.size, batches, pauses };
}

describe("a bulk delete", () => {
  // Regression: it ended at the first batch that timed out as a whole.
  test("outlasts several outages", async () => {
    const result = await run((keys, batch) => (batch > 90 || batch % 20 === 0 ? keys : []));
    expect(result).toMatchObject({ end: "done", left: 0 });
  });

  test("sends smaller batches to a node that cannot finish large ones", async () => {
    expect(await run((keys) => (keys.length > 30 ? [] : keys))).toMatchObject({ left: 0 });
  });

  test("deletes the other keys while some are unavailable", async () => {
    const result = await run((keys) => keys.filter((key) => Number(key) % 2 === 0));
    expect(result).toMatchObject({ end: "refused", left: 500 });
  });

  test("gives up when nothing succeeds, and at once if a retry cannot help", async () => {
    expect(await run(() => [])).toMatchObject({ end: "refused", pauses: BULK_RETRIES_MAX });
    expect(await run(() => [], { isTransient: false })).toMatchObject({ batches: 1, left: 1_000 });
  });

  test("sends no retry after it is stopped", async () => {
    expect(await run(() => [], { stopsAfter: 2 })).toMatchObject({ end: "Stopped.", batches: 2 });
  });
});
