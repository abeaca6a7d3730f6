import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { gzipSync } from "node:zlib";
import { buildSync } from "esbuild";

const ROOT = resolve(import.meta.dirname, "../..");

function minified(contents: string): Uint8Array {
  // For no platform in particular: an import of a runtime's module or of a package would fail here.
  const { outputFiles } = buildSync({
    stdin: { contents, resolveDir: `${ROOT}/src/client` },
    bundle: true,
    format: "esm",
    minify: true,
    platform: "neutral",
    write: false,
  });
  const code = outputFiles[0]?.contents ?? new Uint8Array();
  expect(code.length).toBeGreaterThan(10_000);
  return code;
}

/** The gzipped size of these exports. */
function shippedBytes(contents: string): number {
  return gzipSync(minified(contents), { level: 9 }).length;
}

const CLIENT = 'export * from "./client.ts";';

test("a bundler ships about 33 KiB of the client, and nothing of a runtime", () => {
  // The runtimes' gzip differ by 1 %. This is the figure of Deno, which compresses least.
  expect(shippedBytes(CLIENT)).toBeLessThanOrEqual(33_600);
  expect(minified(CLIENT).length).toBeLessThanOrEqual(87_200);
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

test("coalescing adds less than 4 KiB", () => {
  const both = shippedBytes(`${CLIENT} export * from "./coalesce/coalesce.ts";`);
  expect(both - shippedBytes(CLIENT)).toBeLessThan(4 * 1024);
});

test("routing adds less than 3.5 KiB, and a client without it ships none of it", () => {
  const both = `${CLIENT} export * from "./routing/routing.ts";`;
  expect(shippedBytes(both) - shippedBytes(CLIENT)).toBeLessThan(3.5 * 1024);
  const has = (contents: string) =>
    ["/owners", "BigUint64Array"].map((text) => Buffer.from(minified(contents)).includes(text));
  expect([has(CLIENT), has(both)]).toEqual([
    [false, false],
    [true, true],
  ]);
});

test.each([
  ["lock", 3.75],
  ["rate-limit", 5],
] as const)("gyre/client/%s adds less than %d KiB", (name, kibibytes) => {
  const both = shippedBytes(`${CLIENT} export * from "./coordination/${name}.ts";`);
  expect(both - shippedBytes(CLIENT)).toBeLessThan(kibibytes * 1024);
});
