import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { countNameOf, EXCUSES, Excused } from "./excuses.ts";

describe("an excuse", () => {
  test.each(Object.entries(EXCUSES))("is a limit that the manual states: %s", (_, excuse) => {
    const page = readFileSync(new URL(`../../${excuse.page}`, import.meta.url), "utf8");
    expect(page.replace(/\s+/g, " ").includes(excuse.sentence), excuse.sentence).toBe(true);
  });

  test("counts each operation once", () => {
    const counts: string[] = [];
    const excused = new Excused((event) => counts.push(event));
    for (const operation of [1, 2, 1]) excused.add("sloppy condition", operation);
    expect(counts).toEqual(Array(2).fill(countNameOf("sloppy condition")));
  });
});
