/** Fills the data directories of stopped nodes without requests, which is many times faster. */
import { hash } from "node:crypto";
import { createSystemEnv } from "../runtimes/system/system-env.ts";
import { createSystemFiles } from "../runtimes/system/system-files.ts";
import { assert } from "../src/core/base/assert.ts";
import { actorIdFromBytes, parseNamespaceId } from "../src/core/base/ids.ts";
import { makeKey, positionOf } from "../src/core/base/key.ts";
import { encodeHead } from "../src/core/records/record-codec.ts";
import type { CausalRecord, Sibling } from "../src/core/records/version.ts";
import type { SqliteDatabase, SqliteDriver } from "../src/env/sqlite.ts";
import { openData } from "../src/offline/open-data.ts";
import type { DataDirectory } from "../src/storage/directory/data-directory.ts";
import { RowChecksum } from "../src/storage/tables/checksum.ts";
import { systemDriver } from "../test/support/sqlite-drivers.ts";

const DEFAULT_NAMESPACE = parseNamespaceId(1);
/** No node mints under this id, as with that of an earlier process. */
const ACTOR = actorIdFromBytes(new Uint8Array(16).fill(9));
/** With large commits and a large cache, a page is written once for many rows. */
const COMMIT_ROWS = 250_000;
const CACHE_KIB = 1024 * 1024;

const ignore = (): void => undefined;
const env = await createSystemEnv({
  debug: ignore,
  info: ignore,
  warn: console.error,
  error: console.error,
});
const driver = await systemDriver();

export interface Contents {
  readonly keys: number;
  /** At most 256 KiB: larger values have files of their own. */
  readonly valueBytes: number;
}

/** Consecutive numbers give keys in random order, so the pages are as scattered and as full as after real use. */
export function keyAt(index: number): string {
  return `user:${hash("md5", String(index)).slice(0, 16)}`;
}

export function valueFor(key: string, valueBytes: number): string {
  return "".padEnd(valueBytes, key);
}

/**
 * Writes the same records, from `keyAt(0)` on, to the namespace `default` of each directory.
 * REQUIRES: the nodes have formed a cluster in which each owns every key, hold no rows, and are stopped.
 */
export function fillDirectly(paths: readonly string[], { keys, valueBytes }: Contents): void {
  const checksum = new RowChecksum(env.hasher);
  const firstStamp = Date.now() * 1000 - keys;
  for (const path of paths) {
    const { disk, close } = openWithLargeCache(path);
    assert(disk.usage().rows === 0, "only an empty node can be filled");
    let sequence = disk.lastSequence();
    for (let from = 0; from < keys; from += COMMIT_ROWS) {
      disk.begin();
      for (let index = from; index < Math.min(keys, from + COMMIT_ROWS); index++) {
        const text = keyAt(index);
        const key = makeKey(env.hasher, DEFAULT_NAMESPACE, text);
        const body = Buffer.from(valueFor(text, valueBytes));
        const row = {
          namespace: key.namespace,
          key: key.bytes,
          position: positionOf(key.hash),
          sequence: ++sequence,
          minted: null,
          head: encodeHead(recordOf(index + 1, firstStamp + index, body, paths.length)),
        };
        disk.put({ ...row, headSum: checksum.sum(row), body }, null);
      }
      // Without a stored count of tombstones, the next start would count them.
      disk.dead = 0;
      disk.commit();
      disk.maintain();
    }
    close();
  }
}

function openWithLargeCache(path: string): DataDirectory {
  let latest: SqliteDatabase | undefined;
  const open: SqliteDriver["open"] = (file, options) => {
    latest = driver.open(file, options);
    return latest;
  };
  const files = createSystemFiles(driver);
  const data = openData({
    ...env,
    path,
    files,
    driver: { ...driver, open },
    durability: "process",
  });
  latest?.exec(`PRAGMA cache_size=-${CACHE_KIB}`);
  return data;
}

function recordOf(epoch: number, stamp: number, value: Uint8Array, copies: number): CausalRecord {
  const sibling: Sibling = {
    dot: { actor: ACTOR, epoch, counter: 1 },
    stamp,
    deleted: false,
    value,
    valueBytes: value.length,
    valueHash: env.hasher.hash64(value),
    contentType: "text/plain",
    metadata: "",
    expiresAtMs: 0,
    writeQuorum: Math.floor(copies / 2) + 1,
    sloppy: true,
    idempotencyKey: "",
    bodyDigest: "",
  };
  return { context: [sibling.dot], siblings: [sibling] };
}
