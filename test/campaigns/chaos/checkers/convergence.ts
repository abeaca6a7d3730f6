/**
 * Checks in the files of the stopped nodes that all owners hold identical records and values, and that no row or hint
 * is left anywhere else.
 */

import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { PIECE_BYTES } from "../../../../src/core/base/limits.ts";
import { decodeRecord } from "../../../../src/core/records/record-codec.ts";
import { VALUES_DIRECTORY } from "../../../../src/storage/directory/values-directory.ts";
import { bodyIn } from "../../../../src/storage/tables/large-bodies.ts";
import type { Violation } from "./violation.ts";

const CHECKER = "convergence";
/** A record's head follows its checksum and this database's local fields (docs/internals/storage-format.md). */
export const LOCAL_BYTES = 34;
/** Of a large value's file, and of each piece in it (the same page). */
const FILE_HEADER_BYTES = 1024;
const PIECE_HEADER_BYTES = 24;
const RING_PLACES = 2 ** 52;

export interface Ring {
  readonly partitions: number;
  /** By partition: the indexes of its owners. */
  readonly owners: readonly (readonly number[])[];
}

/** `directories` is indexed by node. */
export function checkRows(ring: Ring, directories: readonly string[]): Violation[] {
  const violations: Violation[] = [];
  const report = (key: string, text: string): void =>
    void violations.push({ checker: CHECKER, key, text });
  const rows = new Map<
    string,
    { readonly partition: number; readonly held: Map<number, string> }
  >();
  for (const [node, directory] of directories.entries()) {
    const database = new DatabaseSync(join(directory, "gyre.db"));
    try {
      for (const row of database
        .prepare(`SELECT namespace, key, place, head, ${bodyIn("record")} AS body FROM record`)
        .all()) {
        const name = nameOf(row);
        const partition = Math.floor((Number(row["place"]) / RING_PLACES) * ring.partitions);
        const known = rows.get(name) ?? { partition, held: new Map<number, string>() };
        rows.set(name, known);
        const { text, missing } = contentOf(row, directory);
        known.held.set(node, text);
        for (const file of missing) report(name, `node ${node} has no file ${file} with its value`);
      }
      for (const row of database.prepare("SELECT namespace, key, shelf FROM aside").all()) {
        report(
          nameOf(row),
          `node ${node} still keeps it in the side table ${String(row["shelf"])}`,
        );
      }
    } finally {
      database.close();
    }
  }
  for (const [name, { partition, held }] of rows) {
    const owners = ring.owners[partition] ?? [];
    const strangers = [...held.keys()].filter((node) => !owners.includes(node));
    if (strangers.length > 0) report(name, `node ${strangers.join()} holds it and does not own it`);
    const missing = owners.filter((owner) => !held.has(owner));
    if (missing.length > 0) report(name, `owner ${missing.join()} has no row`);
    if (new Set(held.values()).size > 1) {
      report(name, `the rows of nodes ${[...held.keys()].join()} are not the same bytes`);
    }
  }
  return violations;
}

type Row = Record<string, unknown>;

function nameOf(row: Row): string {
  return `${String(row["namespace"])}/${Buffer.from(row["key"] as Uint8Array).toString("utf8")}`;
}

/**
 * The part of a row that must match at all owners, and the files that it lacks. Values count by their bytes, because file
 * names differ between owners, and one that was just upgraded may still have a large value in its database.
 */
function contentOf(
  row: Row,
  directory: string,
): { readonly text: string; readonly missing: readonly string[] } {
  const head = Buffer.from(row["head"] as Uint8Array).subarray(LOCAL_BYTES);
  const hash = createHash("sha256");
  const missing: string[] = [];
  for (const { value } of decodeRecord(head, Buffer.from(row["body"] as Uint8Array)).siblings) {
    if (value === null) continue;
    if (value instanceof Uint8Array) {
      hash.update(value);
      continue;
    }
    const path = join(directory, VALUES_DIRECTORY, value.name);
    if (existsSync(path)) for (const piece of piecesOf(readFileSync(path))) hash.update(piece);
    else missing.push(value.name);
  }
  return { text: `${head.toString("base64")}|${hash.digest("hex")}`, missing };
}

function* piecesOf(file: Buffer): Generator<Buffer> {
  for (
    let at = FILE_HEADER_BYTES + PIECE_HEADER_BYTES;
    at < file.length;
    at += PIECE_BYTES + PIECE_HEADER_BYTES
  ) {
    yield file.subarray(at, at + PIECE_BYTES);
  }
}
