import { describe, expect, test } from "bun:test";
import type { AtomicWrite } from "../../../../src/core/atomic/apply.ts";
import { LaneLender } from "../../../../src/core/atomic/lanes.ts";
import { Ledger } from "../../../../src/core/atomic/ledger.ts";
import { decodeLedger, encodeLedger } from "../../../../src/core/atomic/ledger-codec.ts";
import type { RetryId } from "../../../../src/core/atomic/operations.ts";
import { ledgerSweep } from "../../../../src/core/atomic/sweep.ts";
import { bytesToHex, utf8Encode } from "../../../../src/core/base/bytes.ts";
import { FormatError } from "../../../../src/core/base/errors.ts";
import {
  ATOMIC_VALUE_BYTES_MAX,
  GRACE_DEFAULT_MS,
  ISSUED_FAR_AHEAD_MS,
  LARGE_VALUE_BYTES,
  RECEIPT_LIFE_MS,
  RECEIPTS_MAX,
} from "../../../../src/core/base/limits.ts";
import { LEDGER_COLUMN, siblingIn } from "../../../../src/core/records/atomic-columns.ts";
import { mergeRecords } from "../../../../src/core/records/record.ts";
import { encodeBody, encodeHead } from "../../../../src/core/records/record-codec.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import {
  AtomicKey,
  addOf,
  putOf,
  retryOf,
  START_MS,
  writeOf,
} from "../../../support/atomic-key.ts";
import { expectGolden } from "../../../support/golden.ts";

const YEAR_MS = 365 * 24 * 3_600_000;

const add = (retry: Partial<RetryId> = {}) => writeOf(addOf(1), { retry: retryOf(retry) });
const ledgerOf = ({ row }: AtomicKey) => siblingIn(row, LEDGER_COLUMN)?.value as Uint8Array;

function many(count: number, make: (index: number) => AtomicWrite): AtomicWrite[] {
  return Array.from({ length: count }, (_, index) => make(index));
}

/** Fills the pool of receipts with an issue time, and evicts all earlier ones. */
function crowd(key: AtomicKey, issuedMs = START_MS + 1): void {
  key.batch(many(RECEIPTS_MAX, () => writeOf(addOf(0), { retry: retryOf({ issuedMs }) })));
}

describe("a receipt", () => {
  test("repeats the result for two minutes, whatever was written since", () => {
    const key = new AtomicKey();
    const write = add();
    const first = key.run(write);
    key.nowMs += RECEIPT_LIFE_MS - 1;
    key.run(add());
    expect(key.run(write)).toEqual(first);
    key.nowMs += 1;
    expect(key.run(write)).toMatchObject({ value: 3 });
  });

  test("repeats a refusal, although the write would succeed now", () => {
    const key = new AtomicKey();
    key.run(writeOf(putOf("text")));
    const writes = [add(), writeOf(putOf("a"), { ifNoneMatch: { any: true } })];
    const refusals = key.batch(writes);
    key.run(writeOf({ op: "delete" }));
    expect(key.batch(writes)).toEqual(refusals);
    expect(key.text()).toBeNull();
  });

  test("refuses another request under its sequence, and any lower sequence", () => {
    const key = new AtomicKey();
    const results = key.batch([
      add({ lane: "a", sequence: 1 }),
      add({ lane: "a", sequence: 2 }),
      add({ lane: "a", sequence: 2, digest: "other" }),
      add({ lane: "a", sequence: 1 }),
    ]);
    const statuses = results.map(({ status }) => status);
    expect(statuses).toEqual(["added", "added", "idempotency-mismatch", "sequence-outdated"]);
  });
});

describe("lanes without an issue time", () => {
  test("are refused at the limit until they expire, and hold up no other kind of lane", () => {
    const key = new AtomicKey();
    key.batch(many(RECEIPTS_MAX, (index) => add({ lane: `lane ${index}` })));
    expect(key.run(add())).toEqual({ status: "too-many-lanes" });
    const retry = new LaneLender("x".repeat(16)).lend("k", key.nowMs);
    const others = [add({ lane: "lane 0", sequence: 1 }), add({ issuedMs: START_MS })];
    for (const write of [...others, writeOf(addOf(1), { retry })]) {
      expect(key.run(write).status).toBe("added");
    }
    key.nowMs += RECEIPT_LIFE_MS;
    expect(key.run(add()).status).toBe("added");
  });

  test("are not evicted after a later write with an issue time", () => {
    const key = new AtomicKey();
    key.batch([add({ lane: "a" }), add({ lane: "a", sequence: 1, issuedMs: START_MS })]);
    crowd(key);
    expect(key.run(add({ lane: "a" }))).toEqual({ status: "sequence-outdated" });
  });
});

describe("lanes with an issue time", () => {
  test("are never refused for their number, and an evicted write is not applied again", () => {
    const key = new AtomicKey();
    const writes = many(3 * RECEIPTS_MAX, (index) => add({ issuedMs: START_MS + index }));
    const results = key.batch(writes);
    const again = key.batch(writes);
    expect(key.text()).toBe(`${writes.length}`);
    expect(again.slice(-RECEIPTS_MAX)).toEqual(results.slice(-RECEIPTS_MAX));
    const horizonMs = START_MS + writes.length - 1;
    expect(again.at(-RECEIPTS_MAX - 1)).toEqual({ status: "receipt-dropped", horizonMs });
  });

  test("an eviction shuts out the lane's earlier writes, even if its clock went back", () => {
    const key = new AtomicKey();
    const first = add({ lane: "a", issuedMs: START_MS });
    key.batch([first, add({ lane: "a", sequence: 1, issuedMs: START_MS - 9 })]);
    crowd(key);
    expect(key.run(first).status).toBe("receipt-dropped");
  });

  test("a slow clock is told a time that any node accepts, also once the key is quiet", () => {
    const key = new AtomicKey();
    crowd(key, START_MS - 2);
    crowd(key, START_MS - 1);
    expect(key.run(add({ issuedMs: 5 }))).toEqual({
      status: "receipt-dropped",
      horizonMs: START_MS,
    });
    key.nowMs -= 60_000;
    expect(key.run(add({ issuedMs: START_MS + 1 })).status).toBe("added");
    expect(decodeLedger(ledgerOf(key)).pinned.receipts.size).toBe(0);
    key.nowMs = START_MS + YEAR_MS;
    expect(key.run(add({ issuedMs: 5 }))).toEqual({
      status: "receipt-dropped",
      horizonMs: key.nowMs,
    });
    expect(key.run(add({ issuedMs: key.nowMs + 1 })).status).toBe("added");
  });

  test("clocks far ahead block nobody, and are told a better time when they are many", () => {
    const key = new AtomicKey();
    const results = key.batch(many(2 * RECEIPTS_MAX, () => add({ issuedMs: START_MS + YEAR_MS })));
    expect(key.text()).toBe(`${RECEIPTS_MAX / 2}`);
    expect(results.at(-1)).toEqual({ status: "receipt-dropped", horizonMs: START_MS });
    expect(key.run(add({ issuedMs: START_MS + 1 })).status).toBe("added");
    expect(key.run(add()).status).toBe("added");
  });
});

describe("a late copy of a dated write", () => {
  const HOUR_MS = 3_600_000;
  const sweep = (key: AtomicKey): void => {
    const row = key.row as CausalRecord;
    key.row = mergeRecords(row, ledgerSweep(row, key.nowMs) ?? row);
  };
  const cases = [-HOUR_MS, 0, 6_000, 2 * HOUR_MS, ISSUED_FAR_AHEAD_MS].flatMap((offsetMs) =>
    [RECEIPT_LIFE_MS, HOUR_MS, 3 * HOUR_MS, YEAR_MS].map((lateMs) => ({ offsetMs, lateMs })),
  );

  test("takes nothing again, whatever the client's clock, and also after a sweep", () => {
    for (const { offsetMs, lateMs } of cases) {
      for (const isSwept of [false, true]) {
        const key = new AtomicKey();
        const take = writeOf({ op: "take" }, { retry: retryOf({ issuedMs: START_MS + offsetMs }) });
        key.batch([writeOf(putOf("first")), take, writeOf(putOf("second"))]);
        key.nowMs += lateMs;
        if (isSwept) sweep(key);
        else key.run(add());
        key.run(take);
        expect([offsetMs, lateMs, key.text()]).toEqual([offsetMs, lateMs, "second"]);
      }
    }
  });

  test("is refused after its key was reaped, but a clock that is hours behind may write a new key", () => {
    const key = new AtomicKey(START_MS + RECEIPT_LIFE_MS + GRACE_DEFAULT_MS);
    expect(key.run(add({ issuedMs: START_MS })).status).toBe("receipt-dropped");
    expect(key.run(add({ issuedMs: key.nowMs - 20 * HOUR_MS })).status).toBe("added");
  });

  test("is refused by a writer whose clocks are split, and which finds the ledger swept", () => {
    const key = new AtomicKey();
    const take = writeOf({ op: "take" }, { retry: retryOf({ issuedMs: START_MS }) });
    key.batch([writeOf(putOf("first")), take, writeOf(putOf("second"))]);
    key.nowMs += HOUR_MS;
    sweep(key);
    key.splitMs = 2 * HOUR_MS;
    expect(key.run(take).status).toBe("receipt-dropped");
  });

  test("is refused after its lane has gone on without issue times", () => {
    const key = new AtomicKey();
    const first = add({ lane: "a", issuedMs: START_MS });
    key.batch([first, add({ lane: "a", sequence: 1 })]);
    key.nowMs += RECEIPT_LIFE_MS;
    expect(key.run(first).status).toBe("receipt-dropped");
  });

  test("is refused although its lane began without an issue time, and has been busy since", () => {
    const key = new AtomicKey();
    let last = add({ lane: "a" });
    key.run(last);
    for (let sequence = 1; sequence <= 60; sequence++) {
      key.nowMs += 60_000;
      last = add({ lane: "a", sequence, issuedMs: key.nowMs });
      key.run(last);
    }
    key.nowMs += RECEIPT_LIFE_MS;
    expect([key.run(last).status, key.text()]).toEqual(["receipt-dropped", "61"]);
  });

  test("is refused after an older node has dropped its receipt", () => {
    // The ledger that such a node leaves after one add at START_MS: it has no horizon.
    const bytes = Buffer.from(
      "0180a0f1c2b134000100006e6f64652d7374617274010080a0f1c2b134018180e2c4f2a299030700000000",
      "hex",
    );
    expect(encodeLedger(decodeLedger(bytes))).toEqual(new Uint8Array(bytes));
    const ledger = new Ledger(bytes, { passedMs: START_MS + HOUR_MS, startMs: START_MS + HOUR_MS });
    const statusOf = (issuedMs: number) =>
      ledger.once(retryOf({ issuedMs }), () => ({ status: "absent" })).status;
    expect([statusOf(START_MS - RECEIPT_LIFE_MS), statusOf(START_MS)]).toEqual([
      "receipt-dropped",
      "absent",
    ]);
  });

  test("from many clocks that are ahead never moves the horizon past the correct ones", () => {
    const key = new AtomicKey();
    key.batch(many(2 * RECEIPTS_MAX, () => add({ issuedMs: START_MS + HOUR_MS })));
    expect(key.text()).toBe(`${RECEIPTS_MAX}`);
    crowd(key);
    expect(key.run(add({ issuedMs: START_MS + 2 })).status).toBe("added");
  });
});

describe("while the clocks are split", () => {
  test("values and receipts end by the earlier time, and a TTL starts at the later", () => {
    const key = new AtomicKey();
    const write = writeOf(addOf(1), { ttlMs: 1_000 });
    const first = key.run(write);
    key.nowMs += YEAR_MS;
    key.splitMs = YEAR_MS;
    expect([key.run(write), key.text()]).toEqual([first, "1"]);
    const touch = writeOf({ op: "touch", expiresAtMs: 1 }, { ttlMs: 1_000 });
    expect(key.run(touch)).toMatchObject({ expiresAtMs: key.nowMs + 1_000 });
  });
});

test("a TTL starts when its write is applied, so adds that have waited share one window", () => {
  const key = new AtomicKey();
  const change = addOf(1, { max: 5, expiresAtMs: START_MS + 1_000 });
  key.nowMs += 2_000;
  const results = key.batch(many(100, () => writeOf(change, { ttlMs: 1_000 })));
  expect(results.filter(({ status }) => status === "added")).toHaveLength(5);
  expect(results[0]).toMatchObject({ expiresAtMs: START_MS + 3_000 });
});

describe("lent lanes", () => {
  test("are as many as the concurrent writes of a key, and a late copy is shut out", () => {
    const lender = new LaneLender("x".repeat(16));
    const [a, b, c] = [0, 1, 2].map(() => lender.lend("k", START_MS)) as [
      RetryId,
      RetryId,
      RetryId,
    ];
    expect(new Set([a.lane, b.lane, c.lane]).size).toBe(3);
    expect(lender.lend("other", START_MS).lane).toBe(a.lane);
    lender.giveBack("k", a);
    lender.giveBack("k", c);
    const next = [lender.lend("k", START_MS), lender.lend("k", START_MS)];
    expect(next.map(({ lane }) => lane)).toEqual([a.lane, c.lane]);
    const key = new AtomicKey();
    key.batch([a, ...next, a, c, ...next].map((retry) => writeOf(addOf(1), { retry })));
    expect(key.text()).toBe("3");
  });

  test("those of an earlier start make way", () => {
    const key = new AtomicKey();
    const burst = (id: string, nowMs: number) => {
      const lender = new LaneLender(id.repeat(16));
      return many(RECEIPTS_MAX, () => writeOf(addOf(1), { retry: lender.lend("k", nowMs) }));
    };
    const first = burst("a", START_MS);
    key.batch([...first, ...burst("b", START_MS + 1)]);
    expect(key.batch(first).at(0)).toEqual({ status: "too-many-lanes" });
    expect(key.text()).toBe(`${2 * RECEIPTS_MAX}`);
  });
});

describe("a taken value", () => {
  const holds = (key: AtomicKey, text: string) =>
    Buffer.from(encodeBody(key.row as CausalRecord)).includes(text);

  test("leaves the record with its lane's next write, or with any write after two minutes", () => {
    const key = new AtomicKey();
    const take = (lane: string) => writeOf({ op: "take" }, { retry: retryOf({ lane }) });
    key.batch([writeOf(putOf("first")), take("a"), writeOf(putOf("second")), take("b")]);
    key.nowMs += 1;
    key.run(add({ lane: "a", sequence: 1 }));
    expect([holds(key, "first"), holds(key, "second")]).toEqual([false, true]);
    key.nowMs += RECEIPT_LIFE_MS - 1;
    key.run(add());
    expect(holds(key, "second")).toBe(false);
  });

  test("makes way for later ones, and its retry then takes nothing", () => {
    const key = new AtomicKey();
    const takes = many(3, () => writeOf({ op: "take" }));
    for (const take of takes) key.batch([writeOf(putOf("v".repeat(30_000))), take]);
    key.run(writeOf(putOf("stays")));
    const statuses = key.batch(takes).map(({ status }) => status);
    expect(statuses).toEqual(["receipt-dropped", "taken", "taken"]);
    expect(key.text()).toBe("stays");
  });
});

describe("the format", () => {
  test("the fullest ledger is not a large value", () => {
    const key = new AtomicKey();
    const most = Number.MAX_SAFE_INTEGER;
    const lender = new LaneLender("x".repeat(16));
    const retries = [
      () => ({ ...lender.lend("k", START_MS), sequence: most }),
      () => retryOf({ sequence: most, issuedMs: START_MS }),
      () => retryOf({ sequence: most }),
    ];
    key.run(writeOf(addOf(most, { expiresAtMs: most }), { retry: retryOf({ lane: "a" }) }));
    for (const retry of retries) {
      key.batch(many(RECEIPTS_MAX, () => writeOf(addOf(0), { retry: retry() })));
    }
    key.nowMs += RECEIPT_LIFE_MS - 1;
    const next = (sequence: number) => ({ retry: retryOf({ lane: "a", sequence }) });
    const value = "v".repeat(ATOMIC_VALUE_BYTES_MAX);
    key.batch([writeOf(putOf(value), next(1)), writeOf({ op: "take" }, next(2))]);
    expect(ledgerOf(key).length).toBeGreaterThan(0.9 * LARGE_VALUE_BYTES);
    expect(ledgerOf(key).length).toBeLessThan(LARGE_VALUE_BYTES - 8_192);
  });

  function everyEffect(): AtomicKey {
    const key = new AtomicKey();
    const changes = [
      addOf(-2, { expiresAtMs: START_MS + 1_000 }),
      addOf(-1, { min: -2 }),
      { op: "touch", expiresAtMs: 0 },
      putOf("code"),
      addOf(1),
      { op: "take" },
      { op: "take" },
    ] as const;
    for (const [sequence, change] of changes.entries()) {
      const issuedMs = sequence % 2 === 0 ? null : key.nowMs;
      key.run(
        writeOf(change, { retry: retryOf({ lane: `lane ${sequence}`, sequence, issuedMs }) }),
      );
      key.nowMs += 1;
    }
    const retry = new LaneLender("node-start-id-16").lend("k", key.nowMs);
    key.run(writeOf(putOf("no"), { retry, ifMatch: { any: true } }));
    return key;
  }

  test("has not changed", () => {
    const small = new AtomicKey();
    small.run(writeOf(addOf(7), { retry: new LaneLender("node-start-id-16").lend("k", START_MS) }));
    const lines = Object.entries({ "one add": small, "every effect": everyEffect() }).map(
      ([name, { row }]) =>
        `# ${name}\nhead ${bytesToHex(encodeHead(row as CausalRecord))}\nbody ${bytesToHex(encodeBody(row as CausalRecord))}\n`,
    );
    expectGolden("atomic-record.txt", lines.join("\n"));
  });

  test("a truncated ledger, and one of another version, is refused", () => {
    const bytes = ledgerOf(everyEffect());
    for (let length = 0; length < bytes.length; length++) {
      expect(() => decodeLedger(bytes.subarray(0, length))).toThrow(FormatError);
    }
    expect(() => decodeLedger(utf8Encode("\x02"))).toThrow("unknown version: 2");
  });
});
