/** Fills the data directories of stopped nodes without requests, which is many times faster. */
import { hash } from "node:crypto";
import { constants, copyFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { createSystemEnv } from "../runtimes/system/system-env.ts";
import { assert } from "../src/core/base/assert.ts";
import { actorIdFromBytes, parseNamespaceId } from "../src/core/base/ids.ts";
import { makeKey, positionOf } from "../src/core/base/key.ts";
import { encodeHead } from "../src/core/records/record-codec.ts";
import type { CausalRecord, Sibling } from "../src/core/records/version.ts";
import { openSqliteDisk } from "../src/storage/sqlite/open-sqlite-disk.ts";
import { RowChecksum } from "../src/storage/tables/checksum.ts";
import { CounterRow } from "../src/storage/tables/counter-row.ts";
import { bytesOf } from "../src/storage/tables/row-bytes.ts";
import { raiseFormat } from "../src/storage/tables/schema.ts";
import { prepareStatements } from "../src/storage/tables/statements.ts";
import { systemDriver } from "../test/support/sqlite-drivers.ts";

const DEFAULT_NAMESPACE = parseNamespaceId(1);
/** No node mints under this id, as with that of an earlier process. */
const ACTOR = actorIdFromBytes(new Uint8Array(16).fill(9));
/** Random inserts return to every page. */
const CACHE_KIB: Readonly<Record<FillOrder, number>> = { random: 1024 * 1024, sorted: 8 * 1024 };
const KEY_PREFIX = "user:";
const KEY_DIGITS = 16;
const NO_BYTES: Uint8Array = new Uint8Array(0);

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
  return KEY_PREFIX + hash("md5", String(index)).slice(0, KEY_DIGITS);
}

export function valueFor(key: string, valueBytes: number): string {
  return "".padEnd(valueBytes, key);
}

/** `random` scatters the pages over the file, as real use does. `sorted` is several times faster for a large file. */
export type FillOrder = "random" | "sorted";

/** Gives each directory the same records. REQUIRES: as `installRows`. */
export function fillDirectly(paths: readonly string[], contents: Contents): void {
  const template = `${paths[0]}.template`;
  writeTemplate(template, contents, paths.length, "random");
  for (const path of paths) installRows(template, path);
  rmSync(template);
}

/** Creates a database that belongs to no node, with the records from `keyAt(0)` on in the namespace `default`. */
export function writeTemplate(
  file: string,
  { keys, valueBytes }: Contents,
  copies: number,
  order: FillOrder,
): void {
  const database = driver.open(file);
  const disk = openSqliteDisk({ ...driver, open: () => database }, file, {
    hasher: env.hasher,
    durability: "process",
  });
  // Without a log and in one transaction, a page is written once.
  database.exec(
    `PRAGMA journal_mode=MEMORY; PRAGMA synchronous=OFF; PRAGMA cache_size=-${CACHE_KIB[order]}`,
  );
  const placeIndex = database
    .prepare("SELECT sql FROM sqlite_schema WHERE name = 'record_place'")
    .get();
  if (order === "sorted") database.exec("DROP INDEX record_place");
  const textAt = order === "sorted" ? sortedKeys(keys) : keyAt;
  const checksum = new RowChecksum(env.hasher);
  const firstStamp = Date.now() * 1000 - keys;
  disk.begin();
  for (let index = 0; index < keys; index++) {
    const text = textAt(index);
    const key = makeKey(env.hasher, DEFAULT_NAMESPACE, text);
    const body = Buffer.from(valueFor(text, valueBytes));
    const row = {
      namespace: key.namespace,
      key: key.bytes,
      position: positionOf(key.hash),
      sequence: index + 1,
      minted: null,
      head: encodeHead(recordOf(index + 1, firstStamp + index, body, copies)),
      headSum: NO_BYTES,
      body,
    };
    row.headSum = checksum.sum(row);
    disk.put(row, null);
  }
  disk.commit();
  if (order === "sorted") database.exec(String(placeIndex?.["sql"]));
  disk.close();
}

/** The first `keys` results of `keyAt`, by rank. As numbers they sort faster, and take 8 bytes each. */
function sortedKeys(keys: number): (rank: number) => string {
  const numbers = new BigUint64Array(keys)
    .map((_, index) => BigInt(`0x${keyAt(index).slice(KEY_PREFIX.length)}`))
    .sort();
  return (rank) => KEY_PREFIX + (numbers[rank] ?? 0n).toString(16).padStart(KEY_DIGITS, "0");
}

/**
 * Replaces the database in a data directory with a copy of the template that has the node's metadata.
 * REQUIRES: the node is part of a cluster in which it owns every key, holds no rows, and has stopped cleanly.
 */
export function installRows(template: string, path: string): void {
  const [file, draft] = [join(path, "gyre.db"), join(path, "filled.db")];
  copyFileSync(template, draft, constants.COPYFILE_FICLONE);
  const database = driver.open(draft);
  const statements = prepareStatements(database);
  const filled = new CounterRow(database, statements, env.hasher);
  database.prepare("ATTACH ? AS node").run(file);
  const format = Number(database.prepare("PRAGMA node.user_version").get()?.["user_version"]);
  database.exec("BEGIN");
  raiseFormat(database, format);
  database.exec(`DELETE FROM main.meta;
    INSERT INTO main.meta SELECT * FROM node.meta;
    REPLACE INTO main.counter SELECT * FROM node.counter;
    COMMIT;
    DETACH node`);
  const counter = new CounterRow(database, statements, env.hasher);
  assert(counter.rows === 0, "only an empty node can be filled");
  counter.count(filled, 0);
  // Without a stored count of tombstones, the next start would count them.
  counter.dead = 0;
  counter.writeClean(bytesOf(database.prepare("SELECT meta FROM counter").get()?.["meta"]));
  database.exec("PRAGMA journal_mode=WAL");
  database.close();
  renameSync(draft, file);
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
