import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { anchorsOf } from "../support/anchors.ts";
import { countNameOf, EXCUSES, Excused } from "./excuses.ts";

describe("an excuse", () => {
  test.each(Object.entries(EXCUSES))("names a section of the manual: %s", (_, excuse) => {
    const [page = "", anchor = ""] = excuse.section.split("#");
    expect(anchorsOf(readFileSync(new URL(`../../${page}`, import.meta.url), "utf8"))).toContain(
      anchor,
    );
  });

  test("counts each operation once", () => {
    const counts: string[] = [];
    const excused = new Excused((event) => counts.push(event));
    for (const operation of [1, 2, 1]) excused.add("sloppy condition", operation);
    expect(counts).toEqual(Array(2).fill(countNameOf("sloppy condition")));
  });
});
