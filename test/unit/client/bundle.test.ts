import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { buildSync, transformSync } from "esbuild";
import { CLIENT_ADDITIONS, clientBundle } from "../../support/client-bundle.ts";

const ROOT = resolve(import.meta.dirname, "../../..");

test("the client and its additions bundle without a module of any runtime", () => {
  expect(clientBundle(["client.ts", ...Object.values(CLIENT_ADDITIONS)])).toContain("createClient");
});

test("they load without TextEncoder and TextDecoder, which Jest's jsdom lacks", () => {
  const bundle = clientBundle(["client.ts", ...Object.values(CLIENT_ADDITIONS)]);
  const { code } = transformSync(bundle, { format: "iife" });
  expect(() => new Function("TextEncoder", "TextDecoder", code)()).not.toThrow();
});

test("no entry point of the client or the adapters imports the test store or the node", () => {
  const manifest = JSON.parse(readFileSync(`${ROOT}/package.json`, "utf8"));
  const entries = Object.entries(manifest.exports as Record<string, { default?: string }>)
    .filter(([name]) => ![".", "./testing", "./package.json"].includes(name))
    .map(([, entry]) => String(entry.default).replace(/^\.\/dist\/(.*)\.js$/, "$1.ts"));
  const { metafile } = buildSync({
    absWorkingDir: ROOT,
    entryPoints: entries,
    bundle: true,
    platform: "node",
    packages: "external",
    outdir: "unused",
    metafile: true,
    write: false,
  });
  const inputs = Object.keys(metafile.inputs);
  expect(inputs).toContain("src/client/client.ts");
  expect(inputs.filter((path) => !/^src\/(client|adapters|core)\//.test(path))).toEqual([]);
});

test("a client without routing ships none of it", () => {
  const has = (...files: string[]): boolean[] => {
    const bundle = clientBundle(files);
    return ["/owners", "BigUint64Array"].map((text) => bundle.includes(text));
  };
  expect(has("client.ts")).toEqual([false, false]);
  expect(has("client.ts", CLIENT_ADDITIONS.routing)).toEqual([true, true]);
});
