import { expect, test } from "bun:test";
import { concatBytes, utf8Encode } from "../../../../src/core/base/bytes.ts";
import { FormatError } from "../../../../src/core/base/errors.ts";
import { ATOMIC_VALUE_BYTES_MAX, STAMP_MAX } from "../../../../src/core/base/limits.ts";
import {
  type BackupSibling,
  backupTombstone,
  encodeBackupEntry,
} from "../../../../src/core/records/backup-entry.ts";
import type { Sibling } from "../../../../src/core/records/version.ts";
import { ByteStream } from "../../../../src/env/byte-stream.ts";
import { AtomicCluster, KEY } from "../../../support/atomic-cluster.ts";
import { createTestHasher } from "../../../support/hasher.ts";

const hasher = await createTestHasher();
const DAY_MS = 24 * 3_600_000;

/** Loads KEY through a node that does not own it. */
function load(
  c: AtomicCluster,
  text: string,
  fields: Partial<BackupSibling>,
  ...more: BackupSibling[]
) {
  const value = utf8Encode(text);
  const sibling = {
    ...backupTombstone(1),
    deleted: false,
    valueBytes: value.length,
    valueHash: hasher.hash64(value),
    ...fields,
  };
  const line = encodeBackupEntry({ namespace: 1, key: KEY, siblings: [sibling, ...more] });
  const stream = ByteStream.of(concatBytes(line, value));
  return c.node(c.order[3] as number).coordinator.load("restore", stream);
}

async function shown(c: AtomicCluster): Promise<Sibling | undefined> {
  const outcome = await c.get(0, KEY);
  return outcome.status === "ok" ? outcome.chosen[0] : undefined;
}

test("a key comes back with its expiry and no lower revision, even from a cluster whose clocks were ahead", async () => {
  const c = new AtomicCluster(4);
  const expiresAtMs = c.clock.wallMs() + 2 * DAY_MS;
  const stamp = (c.clock.wallMs() + DAY_MS) * 1000;
  const kept = { expiresAtMs, stamp, contentType: "text/plain", metadata: "{}" };
  expect(await c.settle(load(c, "41", kept))).toEqual({ status: "ok", entries: 1 });
  expect(await shown(c)).toMatchObject(kept);
  expect(await c.change(1)).toMatchObject({ value: 42, revision: stamp + 1, expiresAtMs });
});

test("loading again changes nothing, and keeps a later write", async () => {
  const c = new AtomicCluster(4);
  await c.settle(load(c, "41", {}));
  const first = await shown(c);
  await c.settle(load(c, "41", {}));
  expect((await shown(c))?.stamp).toBe(first?.stamp as number);
  await c.change(0);
  await c.settle(load(c, "41", {}));
  expect(await c.text(2)).toBe("42");
});

test("a key that was deleted comes back above the revision of its delete", async () => {
  const c = new AtomicCluster(4);
  await c.change(0);
  const taken = await c.change(0, { change: { op: "take" } });
  await c.settle(load(c, "old", {}));
  expect(await c.text(1)).toBe("old");
  expect((await shown(c))?.stamp).toBeGreaterThan("revision" in taken ? taken.revision : STAMP_MAX);
});

test("an entry that no atomic key can hold is refused, and changes nothing", async () => {
  const c = new AtomicCluster(4);
  for (const loading of [
    () => load(c, "v", {}, backupTombstone(2)),
    () => load(c, "", { deleted: true }),
    () => load(c, "v".repeat(ATOMIC_VALUE_BYTES_MAX + 1), {}),
    () => load(c, "v", { stamp: STAMP_MAX }),
  ]) {
    expect(await c.failure(loading())).toBeInstanceOf(FormatError);
  }
  expect(await c.text(0)).toBeNull();
});
