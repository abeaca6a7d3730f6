import { describe, expect, test } from "bun:test";
import { ballotOf, promiseOf, promiseRecord } from "../../../../src/core/atomic/columns.ts";
import { decideRestoredAtomic } from "../../../../src/core/atomic/restored.ts";
import { ledgerSweep } from "../../../../src/core/atomic/sweep.ts";
import { RECEIPT_LIFE_MS } from "../../../../src/core/base/limits.ts";
import { dataOf } from "../../../../src/core/records/atomic-columns.ts";
import { compacted } from "../../../../src/core/records/compaction.ts";
import { resolve } from "../../../../src/core/records/conflict.ts";
import { mergeRecords, newestStamp } from "../../../../src/core/records/record.ts";
import type { OwnerReport } from "../../../../src/core/records/restored.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import { AtomicKey, addOf, putOf, START_MS, writeOf } from "../../../support/atomic-key.ts";

const LATER_MS = START_MS + RECEIPT_LIFE_MS;
const key = new AtomicKey();
const [first, second, taken] = [putOf("a"), putOf("b"), { op: "take" } as const].map((change) => {
  key.run(writeOf(change));
  return key.row;
}) as [CausalRecord, CausalRecord, CausalRecord];
const swept = mergeRecords(taken, ledgerSweep(taken, LATER_MS) as CausalRecord);

describe("a restored row", () => {
  const REAPED = { horizon: START_MS * 1000 };
  const decide = (row: CausalRecord, ...reports: Partial<OwnerReport>[]) => {
    const whole = reports.map((one) => ({ record: null, restored: null, horizon: 0, ...one }));
    return decideRestoredAtomic(row, whole, LATER_MS);
  };

  test("is dropped whole if an owner has a higher ballot, or if it is only a promise", () => {
    expect(decide(first, { record: first }, { record: second })).toEqual({ fate: "drop" });
    expect(decide(promiseRecord(START_MS), {})).toEqual({ fate: "drop" });
  });

  test("is merged with its expired ledger, without its promise, if it cannot have been reaped", () => {
    const row = mergeRecords(second, promiseRecord(START_MS + 5));
    for (const report of [
      { horizon: REAPED.horizon - 1 },
      { ...REAPED, record: second },
      { ...REAPED, record: first },
      { ...REAPED, restored: second },
    ]) {
      expect(decide(row, report, {})).toEqual({ fate: "merge", record: second });
    }
  });

  test("that may have been reaped is quarantined if it has a value, and dropped if not", () => {
    const promised = { ...REAPED, record: promiseRecord(START_MS + 5), restored: first };
    expect(decide(second, promised, {})).toEqual({ fate: "quarantine" });
    expect(decide(taken, REAPED)).toEqual({ fate: "drop" });
  });

  test("without a ledger keeps a stamp of its term", () => {
    expect(decide(swept, {})).toEqual({ fate: "merge", record: swept });
  });
});

describe("a sweep", () => {
  test("removes an expired ledger for good, and changes nothing that a round looks at", () => {
    expect(swept.siblings.map(({ valueBytes }) => valueBytes)).toEqual([0, 0]);
    expect(mergeRecords(swept, taken)).toBe(swept);
    expect(compacted(swept, new Set(), 1)).toBe(swept);
    expect(dataOf(swept)).toEqual(dataOf(taken));
    expect([ballotOf(swept), promiseOf(swept)]).toEqual([ballotOf(taken), promiseOf(taken)]);
    expect(newestStamp(swept)).toBeGreaterThanOrEqual(START_MS * 1000);
  });

  test("leaves a live ledger, and a small one without a taken value", () => {
    expect(ledgerSweep(taken, LATER_MS - 1)).toBeNull();
    expect(ledgerSweep(second, LATER_MS)).toBeNull();
    const busy = new AtomicKey();
    busy.batch(Array.from({ length: 64 }, () => writeOf(addOf(1))));
    expect(ledgerSweep(busy.row as CausalRecord, LATER_MS)).not.toBeNull();
  });
});

test("no conflict policy takes a promise for a delete, or a ledger for a value", () => {
  for (const policy of ["majority", "latest", "siblings"] as const) {
    const resolved = (row: CausalRecord) => {
      const record = mergeRecords(row, promiseRecord(START_MS + 5));
      return resolve({ record, responses: [record], owners: 1, policy, nowMs: START_MS });
    };
    const chosen = dataOf(second).siblings;
    expect(resolved(second)).toEqual({ chosen, live: 1, deletedOrExpired: 0 });
    expect(resolved(taken)).toEqual({ chosen: [], live: 0, deletedOrExpired: 1 });
  }
});
