/** Compares the rows in the nodes' files with the original, so that no quorum can hide a missing copy. */
import assert from "node:assert/strict";
import { MINTED_BYTES } from "../../src/storage/tables/row-bytes.ts";
import { systemDriver } from "../../test/support/sqlite-drivers.ts";

/** The stored head starts with a checksum and the minted dot, which differ between nodes. SQL counts from 1. */
const SHARED_HEAD_AT = 8 + MINTED_BYTES + 1;

const driver = await systemDriver();

export interface Comparison {
  readonly template: string;
  readonly files: readonly string[];
  /** How many of the files must have each key. */
  readonly copies: number;
  /** A restore keeps the values, and gives them new versions. */
  readonly equal: "records" | "values";
}

/**
 * Checks the keys from `from` up to `to`, whose characters are bytes. REQUIRES: values that fit into their rows.
 * @throws AssertionError for a wrong, missing or extra copy.
 */
export function compareCopies(
  { template, files, copies, equal }: Comparison,
  from: string,
  to: string,
): void {
  const database = driver.open(template, { readOnly: true });
  try {
    // Another reader may be indexing the log of a killed node.
    database.exec("PRAGMA busy_timeout=60000");
    const [first, end] = [from, to].map(
      (key) => `x'${Buffer.from(key, "latin1").toString("hex")}'`,
    );
    const inRange = `namespace = 1 AND key >= ${first} AND key < ${end}`;
    const sameHead = `substr(head, ${SHARED_HEAD_AT}) = substr(original.head, ${SHARED_HEAD_AT})`;
    for (const [at, file] of files.entries()) database.prepare(`ATTACH ? AS node${at}`).run(file);
    const matches = files.map(
      (_, at) => `EXISTS (SELECT 1 FROM node${at}.record WHERE namespace = 1 AND key = original.key
        AND +place = original.place AND body = original.body ${equal === "records" ? `AND ${sameHead}` : ""})`,
    );
    const wrong = database
      .prepare(`SELECT CAST(key AS TEXT) AS name, ${matches.join(" + ")} AS copies
        FROM main.record AS original WHERE ${inRange} AND copies != ${copies} LIMIT 1`)
      .get();
    assert.ok(
      wrong === undefined,
      `${wrong?.["name"]} has ${wrong?.["copies"]} correct copies instead of ${copies}`,
    );
    const count = (schema: string): number =>
      Number(
        database.prepare(`SELECT count(*) AS rows FROM ${schema}.record WHERE ${inRange}`).get()?.[
          "rows"
        ],
      );
    const extra =
      files.reduce((sum, _, at) => sum + count(`node${at}`), 0) - copies * count("main");
    assert.ok(extra === 0, `The nodes have ${extra} extra rows`);
  } finally {
    database.close();
  }
}
