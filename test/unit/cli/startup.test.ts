/** A command loads only its own code: loading `serve` and the data tools takes longer than a whole `get`. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";

const ENTRY = new URL("../../../src/cli/main.ts", import.meta.url);

/** The static imports of this file, transitively. */
function loadedWith(entry: URL): readonly string[] {
  const seen = new Set([entry.href]);
  for (const href of seen) {
    const text = readFileSync(new URL(href), "utf8");
    for (const [, what = "", path = ""] of text.matchAll(/^import ([^;]*?)from "(\.[^"]+)";/gm)) {
      const isTypeOnly = what.startsWith("type ");
      if (!isTypeOnly) seen.add(new URL(path, href).href);
    }
  }
  return [...seen].map((href) => href.slice(href.indexOf("/src/") + 5));
}

test("the program starts without the code of any command, and without the node's", () => {
  const loaded = loadedWith(ENTRY);
  expect(loaded).toContain("cli/catalog.ts");
  expect(loaded).toContain("client/client.ts");
  const commands = loaded.filter((path) =>
    readFileSync(new URL(`../${path}`, ENTRY), "utf8").includes("makeCommand({"),
  );
  expect(commands).toEqual([]);
  expect(
    loaded.filter((path) => /^(?:node|config|config-options|data-tools)\.ts$/.test(path)),
  ).toEqual([]);
  expect(loaded.filter((path) => /^(?:backup|import|setup)\//.test(path))).toEqual([]);
  const packages = loaded.filter((path) =>
    /^import (?!type )[^;]*from "(?!\.)/m.test(readFileSync(new URL(`../${path}`, ENTRY), "utf8")),
  );
  expect(packages).toEqual([]);
});
