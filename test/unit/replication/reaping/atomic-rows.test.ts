/** The row of an atomic key has a ledger and a promise beside its value. Code for plain keys must not mistake them. */
import { afterEach, expect, test } from "bun:test";
import { promiseRecord } from "../../../../src/core/atomic/columns.ts";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { RECEIPT_LIFE_MS } from "../../../../src/core/base/limits.ts";
import { mergeRecords } from "../../../../src/core/records/record.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import { backupPage } from "../../../../src/replication/backup/backup-page.ts";
import type {
  BackupPage,
  BackupPageOutcome,
} from "../../../../src/replication/backup/merge-page.ts";
import { Quarantine } from "../../../../src/replication/reaping/quarantine.ts";
import { TAKEN_PAUSE_MS } from "../../../../src/replication/reaping/taken-values.ts";
import {
  QUARANTINE_SIDE_TABLE,
  RESTORED_SIDE_TABLE,
} from "../../../../src/storage/contract/side-tables.ts";
import { AtomicKey, putOf, writeOf } from "../../../support/atomic-key.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { GRACE_MS, QUIET_MS, ReapingCluster } from "../../../support/reaping-cluster.ts";
import {
  abortOf,
  attemptOf,
  commitOf,
  lockOf,
  operationOf,
} from "../../../support/transaction-steps.ts";

const NO_NOTE = new Uint8Array(0);
const TAKE = { op: "take" } as const;

let c: ReapingCluster;
afterEach(() => c.stop());

/** A row after these changes, and a promise of the next term. */
function rowOf(...changes: Parameters<typeof writeOf>[0][]): CausalRecord {
  const key = new AtomicKey(Math.floor(c.clock.wallMs()));
  for (const change of changes) key.run(writeOf(change));
  return mergeRecords(key.row as CausalRecord, promiseRecord(key.nowMs + 1));
}

function store(text: string, row: CausalRecord): void {
  for (const node of c.nodes) node.replication.replica.merge(c.key(text), row);
}

function storeEachKind(): void {
  c = new ReapingCluster(3);
  store("live", rowOf(putOf("v")));
  store("taken", rowOf(putOf("secret"), TAKE));
  store("promised", promiseRecord(Math.floor(c.clock.wallMs())));
}

function valueBytesAt(index: number, text: string): number[] {
  const stored = c.node(index).store.read(c.key(text));
  return stored.state === "record"
    ? stored.record.siblings.map(({ valueBytes }) => valueBytes)
    : [];
}

test("a list and a cluster backup have the live values and nothing else", async () => {
  storeEachKind();
  const range = { start: new Uint8Array(0), end: null, reverse: false, limit: 10 };
  const rest = { conflict: "latest", timeoutMs: 5_000, session: null } as const;
  const listed = await c.settle(
    c.node(0).coordinator.list({ namespace: c.namespace, ...range, ...rest }),
  );
  expect(listed).toMatchObject({ keys: [{ name: "live", valueBytes: 1 }] });
  const entries: BackupPage["entries"][number][] = [];
  let cursor: string | null = null;
  do {
    const page: BackupPageOutcome = await c.settle(
      backupPage(c.node(0).replication, c.node(0).backupRuns, cursor),
    );
    if (page.status !== "ok") throw new Error(page.status);
    entries.push(...page.entries);
    cursor = page.cursor;
  } while (cursor !== null);
  expect(entries).toMatchObject([{ entry: { key: "live" }, values: [utf8Encode("v")] }]);
});

test("the reaper removes a taken value when its receipt expires, and later the rows without a value", async () => {
  storeEachKind();
  store("put again", rowOf(putOf("secret"), TAKE, putOf("v")));
  await c.pass(GRACE_MS + QUIET_MS + 2_000);
  expect([c.holders("promised").length, valueBytesAt(0, "put again").length]).toEqual([0, 3]);
  await c.pass(RECEIPT_LIFE_MS - GRACE_MS - QUIET_MS);
  for (const index of [0, 1, 2]) {
    expect([valueBytesAt(index, "taken"), valueBytesAt(index, "put again")]).toEqual([
      [0, 0],
      [1, 0],
    ]);
  }
  await c.pass(GRACE_MS + QUIET_MS);
  expect(["live", "taken", "put again"].map((text) => c.holders(text).length)).toEqual([3, 0, 3]);
});

test("a taken value leaves its receipt although the reaper does not run", async () => {
  c = new ReapingCluster(3, 3, { kind: { kind: "atomic" } });
  for (const { reaper, reaping } of c.reapers) {
    reaper.step = () => {
      reaping.quiet.sample();
      return Promise.resolve(reaping.quiet.sampleMs);
    };
  }
  // One from before the first walk, and one after a walk that has left nothing to expect.
  for (const text of ["first", "second"]) {
    store(text, rowOf(putOf("secret"), TAKE));
    await c.pass(RECEIPT_LIFE_MS - 1_000);
    expect(valueBytesAt(0, text)[1]).toBeGreaterThan(0);
    await c.pass(TAKEN_PAUSE_MS);
    for (const index of [0, 1, 2]) expect(valueBytesAt(index, text)).toEqual([0, 0]);
  }
});

test("the reaper spares an intent and a decision however old, but not a mark", async () => {
  c = new ReapingCluster(3);
  const attempt = attemptOf("a", { stamp: Math.floor(c.clock.wallMs()) });
  const steps = {
    // Its ledger is large enough to be swept.
    intent: lockOf(attempt, operationOf(putOf("v".repeat(1_000)))),
    decision: commitOf(attempt, operationOf({ op: "delete" })),
    mark: abortOf(attempt),
  };
  for (const [text, step] of Object.entries(steps)) {
    const key = new AtomicKey(attempt.stamp);
    key.run(step);
    store(text, key.row as CausalRecord);
  }
  await c.pass(RECEIPT_LIFE_MS + 2 * (GRACE_MS + QUIET_MS));
  expect(Object.keys(steps).map((text) => c.holders(text).length)).toEqual([3, 3, 0]);
  expect(valueBytesAt(0, "intent")[1]).toBeGreaterThan(1_000);
});

test("a restored row is merged with its ledger and without its promise", async () => {
  c = new ReapingCluster(3);
  const row = rowOf(putOf("v"));
  const key = c.key("k");
  c.node(1).replication.replica.merge(key, row);
  c.node(0).store.setSideRow(RESTORED_SIDE_TABLE, key, row, null, NO_NOTE);
  await c.pass(3_000);
  expect(valueBytesAt(0, "k")).toEqual(valueBytesAt(1, "k").slice(0, 2));
});

test("the quarantine shows the value alone", async () => {
  c = new ReapingCluster(3);
  const row = rowOf(putOf("secret"), TAKE, putOf("v"));
  c.node(0).store.setSideRow(QUARANTINE_SIDE_TABLE, c.key("k"), row, null, NO_NOTE);
  const quarantine = new Quarantine(c.node(0).store, await createTestHasher());
  const page = quarantine.page({ cursor: null, limit: 8, withValues: true });
  expect(page?.rows).toMatchObject([{ siblings: [{ value: utf8Encode("v") }] }]);
});
