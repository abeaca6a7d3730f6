import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { dashboardPage } from "../../../src/dashboard/page.ts";

const ROOT = resolve(import.meta.dirname, "../../..");
const APP = join(ROOT, "src/dashboard/app");

function sourcesWith(pattern: RegExp): string[] {
  return readdirSync(APP, { recursive: true, encoding: "utf8" }).filter(
    (path) => /\.tsx?$/.test(path) && pattern.test(readFileSync(join(APP, path), "utf8")),
  );
}

describe("the dashboard's page", () => {
  test("has a script that parses and ends no element early", () => {
    const { html, script } = dashboardPage();
    expect(() => new Function(script)).not.toThrow();
    expect(html.split("<script>")[1]?.split("</script>")[0]).toBe(script);
  });

  // Regression: a cluster with access tokens never showed its rebalance.
  test("fetches in one place, which adds the token", () => {
    expect(sourcesWith(/\bfetch\(/)).toEqual(["kit/api.ts"]);
  });

  test("puts text into the page only as text", () => {
    expect(sourcesWith(/(?:inner|outer|insertAdjacent)HTML|document\.write|eval\(/i)).toEqual([]);
  });
});
