/** Detects a bug that can no longer be planted, without running the hour-long campaign. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { faultsOfEdits } from "./edit-faults.ts";
import { editsOf } from "./mutation.ts";
import { MUTATIONS } from "./mutations.ts";

const textOf = (file: string) => readFileSync(new URL(`../../../${file}`, import.meta.url), "utf8");

describe("the planted bugs", () => {
  for (const mutation of MUTATIONS) {
    test(`"${mutation.name}" can be planted`, async () => {
      expect(await faultsOfEdits(editsOf(mutation))).toEqual([]);
    });
  }

  test("that have a schedule are listed in the docs with it", () => {
    const page = textOf("docs/development/planted-bugs.md");
    const rows = MUTATIONS.flatMap(({ name, founding, schedule = founding }) =>
      schedule === undefined ? [] : `| ${name.replace("ring: ", "")} | \`${schedule}\` |`,
    );
    expect(rows.filter((row) => !page.includes(row))).toEqual([]);
  });
});
