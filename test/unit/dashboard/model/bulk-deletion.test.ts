import { describe, expect, test } from "bun:test";
import { Pace } from "../../../../src/client/operations/pace.ts";
import { deleteAll } from "../../../../src/dashboard/app/model/bulk-deletion.ts";
import { BULK_RETRIES_MAX } from "../../../../src/dashboard/app/model/limits.ts";

/** Deletes 1,000 keys at a node that confirms those that `accept` returns. */
async function run(
  accept: (keys: readonly string[], batch: number) => readonly string[],
  { status = 503, stopsAfter = 1_000, isWhole = false } = {},
) {
  const left = new Set(Array.from({ length: 1_000 }, (_, index) => String(index)));
  let batches = 0;
  let pauses = 0;
  const end = await deleteAll(left, {
    pace: new Pace({ nowMs: () => 0, sleep: () => Promise.resolve() }, 1, () => null),
    send: async (operations) => {
      const keys = operations.map(({ key }) => key);
      const deleted = accept(keys, ++batches);
      if (isWhole && deleted.length === 0) throw new Error("refused");
      const refusal = { status, error: { detail: "refused" } };
      return keys.map((key) => (deleted.includes(key) ? { status: 204 } : refusal));
    },
    isTransient: (error) => status === 503 && (error as Error).message === "refused",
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
  test.each([true, false])("outlasts several outages (of whole batches: %p)", async (isWhole) => {
    const result = await run((keys, batch) => (batch > 90 || batch % 20 === 0 ? keys : []), {
      isWhole,
    });
    expect(result).toMatchObject({ end: "done", left: 0 });
  });

  test("sends smaller batches to a node that cannot finish large ones", async () => {
    for (const isWhole of [true, false])
      expect(await run((keys) => (keys.length > 30 ? [] : keys), { isWhole })).toMatchObject({
        left: 0,
      });
  });

  test.each([503, 403])("deletes the other keys while some get %d", async (status) => {
    const result = await run((keys) => keys.filter((key) => Number(key) % 2 === 0), { status });
    expect(result).toMatchObject({ end: "refused", left: 500 });
  });

  test("gives up when nothing succeeds, and at once if a retry cannot help", async () => {
    expect(await run(() => [])).toMatchObject({ end: "refused", pauses: BULK_RETRIES_MAX });
    expect(await run(() => [], { status: 401, isWhole: true })).toMatchObject({
      batches: 1,
      left: 1_000,
    });
  });

  test("sends no retry after it is stopped", async () => {
    expect(await run(() => [], { stopsAfter: 2 })).toMatchObject({ end: "Stopped.", batches: 2 });
  });
});
