import { describe, expect, test } from "bun:test";
import type { AtomicWrite } from "../../../src/core/atomic/apply.ts";
import { LaneLender } from "../../../src/core/atomic/lanes.ts";
import { decodeLedger } from "../../../src/core/atomic/ledger-codec.ts";
import type { RetryId } from "../../../src/core/atomic/operations.ts";
import { bytesToHex, utf8Encode } from "../../../src/core/base/bytes.ts";
import { FormatError } from "../../../src/core/base/errors.ts";
import {
  ATOMIC_VALUE_BYTES_MAX,
  LARGE_VALUE_BYTES,
  RECEIPT_LIFE_MS,
  RECEIPTS_MAX,
} from "../../../src/core/base/limits.ts";
import { LEDGER_COLUMN, siblingIn } from "../../../src/core/records/atomic-columns.ts";
import { encodeBody, encodeHead } from "../../../src/core/records/record-codec.ts";
import type { CausalRecord } from "../../../src/core/records/version.ts";
import { AtomicKey, addOf, putOf, retryOf, START_MS, writeOf } from "../../support/atomic-key.ts";
import { expectGolden } from "../../support/golden.ts";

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

  test("a slow clock is told a time that any node accepts, and needs none once the key is quiet", () => {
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
    key.nowMs = START_MS + RECEIPT_LIFE_MS - 1;
    key.run(add());
    key.nowMs += 1;
    expect(key.run(add({ issuedMs: 5 })).status).toBe("added");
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
