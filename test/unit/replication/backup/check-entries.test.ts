import { expect, test } from "bun:test";
import { joinBytes, utf8Encode } from "../../../../src/core/base/bytes.ts";
import { FormatError } from "../../../../src/core/base/errors.ts";
import { BACKUP_LOAD_KEYS_AT_ONCE, LARGE_VALUE_BYTES } from "../../../../src/core/base/limits.ts";
import {
  type BackupEntry,
  type BackupSibling,
  backupTombstone,
  encodeBackupEntry,
} from "../../../../src/core/records/backup-entry.ts";
import type { CausalRecord, Sibling } from "../../../../src/core/records/version.ts";
import { ByteStream } from "../../../../src/env/byte-stream.ts";
import { EntryChecker } from "../../../../src/replication/backup/check-entries.ts";
import { KEY_STATES } from "../../../../src/replication/backup/key-states.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { LargeCluster, largeBytes } from "../../../support/large-cluster.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const hasher = await createTestHasher();
const VALUE = utf8Encode("value");
const OTHER = utf8Encode("other");

function siblingOf(value: Uint8Array, stamp = 7): BackupSibling {
  const live = { deleted: false, valueBytes: value.length, valueHash: hasher.hash64(value) };
  return { ...backupTombstone(stamp), ...live };
}

function entryOf(key: string, siblings = [siblingOf(VALUE)]): BackupEntry {
  return { namespace: 1, key, siblings };
}

const ENTRIES = ["a", "b", "c"].map((key) => entryOf(key));

/** The nodes 0 to 2 own all keys, and hold ENTRIES. */
class Restored extends LargeCluster {
  readonly ring = new RebalancingRing(this);
  readonly #checkers = this.nodes.map(({ replication }) => new EntryChecker(replication));

  static async start(): Promise<Restored> {
    const cluster = new Restored();
    cluster.ring.give([0, 1, 2]);
    for (const entry of ENTRIES) await cluster.load(entry, VALUE);
    return cluster;
  }

  async load(entry: BackupEntry, value: Uint8Array): Promise<void> {
    const stream = ByteStream.of(joinBytes([encodeBackupEntry(entry), value]));
    expect((await this.settle(this.node(0).coordinator.load("id", stream))).status).toBe("ok");
    await this.clock.run(this.clock.monotonicMs() + 100);
  }

  async unproven(at: number, entries = ENTRIES): Promise<readonly number[]> {
    const stream = ByteStream.of(joinBytes(entries.map(encodeBackupEntry)));
    const checked = await this.settle((this.#checkers[at] as EntryChecker).check(stream));
    expect(checked.entries).toBe(entries.length);
    return checked.unproven;
  }

  /** Changes the node's copy of the key `b`. */
  rewrite({ store }: FakeNode, change: (sibling: Sibling) => Sibling[]): void {
    const key = this.key("b");
    const record = store.rows.get(key.id)?.record as CausalRecord;
    const siblings = change(record.siblings[0] as Sibling);
    const context = record.context.map((entry) => ({ ...entry, counter: siblings.length }));
    store.write(key, { context, siblings }, null);
    if (store.autoCommit) store.commit();
  }
}

type Fault = (cluster: Restored, node: FakeNode) => void;

function changed(parts: Partial<Sibling>): Fault {
  return (cluster, node) => cluster.rewrite(node, (sibling) => [{ ...sibling, ...parts }]);
}

const FAULTS: Readonly<Record<string, Fault>> = {
  "is missing": (cluster, { store }) => store.discard(cluster.key("b")),
  "is unreadable": (cluster, { store }) => store.unreadable.add(cluster.key("b").id),
  "has another value under the same stamp": changed({
    value: OTHER,
    valueHash: hasher.hash64(OTHER),
  }),
  "has the same value under another stamp": changed({ stamp: 8 }),
  "has a damaged value under the same stamp and hash": changed({ value: OTHER }),
  "has lost its value": changed({ value: null }),
  "is a tombstone": changed({ deleted: true }),
  "has expired": changed({ expiresAtMs: 1 }),
  "has a sibling": (cluster, node) =>
    cluster.rewrite(node, (one) => [one, { ...one, dot: { ...one.dot, counter: 2 } }]),
  "is not durable": (cluster, node) => {
    node.store.autoCommit = false;
    changed({})(cluster, node);
  },
};

test.each(Object.entries(FAULTS))("a key is not proven if one copy %s", async (_, fault) => {
  const cluster = await Restored.start();
  expect([await cluster.unproven(2), await cluster.unproven(4)]).toEqual([[], []]);
  fault(cluster, cluster.node(2));
  expect([await cluster.unproven(2), await cluster.unproven(4)]).toEqual([[1], [1]]);
});

test.each(["showAsAll", "countForAllShards"])("an owner without %s proves nothing", async (may) => {
  const cluster = await Restored.start();
  Object.defineProperty(cluster.node(2).replication.may, may, { value: false });
  expect(await cluster.unproven(4)).toEqual([0, 1, 2]);
});

test("only one small value in a known namespace can be proven", async () => {
  const cluster = await Restored.start();
  const large = largeBytes(1, LARGE_VALUE_BYTES + 1);
  await cluster.load(entryOf("large", [siblingOf(large)]), large);
  const entries = [
    entryOf("a", [siblingOf(VALUE), siblingOf(OTHER)]),
    entryOf("a", [backupTombstone(7)]),
    entryOf("large", [siblingOf(large)]),
    entryOf("large", [{ ...siblingOf(large), valueBytes: 1 }]),
    { ...entryOf("a"), namespace: 2 },
    entryOf("a"),
  ];
  expect(await cluster.unproven(4, entries)).toEqual([0, 1, 2, 3, 4]);
});

test.each(["atomic", "counters"] as const)("no row of the kind %s is a proof", async (kind) => {
  const cluster = await Restored.start();
  const window = kind === "counters" ? { kind, windowSeconds: 60 } : { kind };
  cluster.ring.decideOther({ namespaces: [{ ...cluster.namespace, ...window }] });
  cluster.ring.adopt();
  expect(await cluster.unproven(4)).toEqual([0, 1, 2]);
});

test("a majority of the owners must know the message", async () => {
  const cluster = await Restored.start();
  Object.assign(cluster.node(2).handlers, { keyStates: undefined });
  expect(await cluster.unproven(4)).toEqual([]);
  Object.assign(cluster.node(1).handlers, { keyStates: undefined });
  expect([await cluster.unproven(0), await cluster.unproven(4)]).toEqual([
    [0, 1, 2],
    [0, 1, 2],
  ]);
});

test("nothing is proven while shards move, or across a change of the layout", async () => {
  const cluster = await Restored.start();
  cluster.ring.begin([0, 1, 3]);
  cluster.also = () => {
    cluster.ring.adopt(cluster.node(4));
    return "deliver";
  };
  expect(await cluster.unproven(4)).toEqual([0, 1, 2]);
  cluster.ring.adopt();
  expect(await cluster.unproven(4)).toEqual([0, 1, 2]);
});

test("an owner that hangs delays one check, and is asked again once that message has failed", async () => {
  const cluster = await Restored.start();
  const { clock } = cluster;
  const hung = cluster.node(2).id;
  const asked = () => cluster.node(4).sent.filter(({ to }) => to === hung).length;
  cluster.also = (_, to) => (to === hung ? "silence" : "deliver");
  const startMs = clock.monotonicMs();
  for (let round = 0; round < 5; round++) expect(await cluster.unproven(4)).toEqual([]);
  expect(clock.monotonicMs() - startMs).toBeLessThan(2_000);
  expect(asked()).toBe(1);
  await clock.run(startMs + 11_000);
  cluster.also = () => "deliver";
  cluster.node(2).store.discard(cluster.key("b"));
  expect(await cluster.unproven(4)).toEqual([1]);
});

test("a check ends if its own disk hangs and no majority responds", async () => {
  const cluster = await Restored.start();
  cluster.node(0).store.readAhead.rows = () => new Promise(() => undefined);
  cluster.also = (_, to) => (to === cluster.node(1).id ? "refuse" : "deliver");
  expect(await cluster.unproven(0)).toEqual([0, 1, 2]);
});

test("too many entries, and a message with an invalid key, are refused", async () => {
  const cluster = await Restored.start();
  const most = Array.from({ length: BACKUP_LOAD_KEYS_AT_ONCE }, () => entryOf("a"));
  expect(await cluster.unproven(4, most)).toEqual([]);
  const failure = await cluster.unproven(4, [...most, entryOf("a")]).catch((error) => error);
  expect(failure).toBeInstanceOf(FormatError);
  expect(() => KEY_STATES.request.decode([1, 1, [""]], hasher, cluster.node(0).id)).toThrow();
});
