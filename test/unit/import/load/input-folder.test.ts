import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import { cliFiles } from "../../../../runtimes/cli/platform-files.ts";
import { createSourceAccess } from "../../../../runtimes/cli/source-access.ts";
import { runCli } from "../../../../src/cli/main.ts";
import { createFakePlatform } from "../../../support/cli-platform.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";

const ITEM = '{"key":"a","value":"1"}';
const OTHERS = { README: "text", SHA256SUMS: "00" };

let directory: TemporaryDirectory;

beforeEach(() => {
  directory = temporaryDirectory();
});
afterEach(() => directory.remove());

async function importFolder(files: Record<string, string | Uint8Array>, ...flags: string[]) {
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory.path, name)), { recursive: true });
    writeFileSync(join(directory.path, name), content);
  }
  const platform = createFakePlatform();
  const code = await runCli(["import", directory.path, "--dry-run", ...flags], {
    ...platform,
    files: cliFiles,
    sources: createSourceAccess(systemDriver),
  });
  return { code, text: platform.errText() };
}

test.each([
  ["part-1.ndjson", `${ITEM}\n`, OTHERS],
  ["2030/01/part.jsonl.gz", gzipSync(ITEM), OTHERS],
  ["bulk.json", `[${ITEM}]`, OTHERS],
  ["xaa", `${ITEM}\n${ITEM}\n`, OTHERS],
  ["part.ndjson.zst", "packed", {}],
  ["table.csv", "key,value\n", {}],
])("a folder with %s is refused, unless it is called unstorage", async (name, content, others) => {
  const { code, text } = await importFolder({ ...others, [name]: content });
  expect(code).toBe(1);
  expect(text).toContain(`gyre import ${directory.path}/${name}`);
  expect((await importFolder({}, "--format", "unstorage")).code).toBe(0);
});

test.each([
  ["v3/kv/miniflare-KVNamespaceObject/0a.sqlite", "wrangler"],
  [`blobs/${"0a".repeat(40)}`, "wrangler"],
  ["dump.rdb", "Redis"],
  ["appendonlydir/appendonly.aof.1.incr.aof", "Redis"],
  ["member/snap/db", "etcd"],
  ["MANIFEST-000002", "LevelDB"],
  ["app.sqlite", "SQLite"],
])("a folder with %s is refused as that of %s", async (name, store) => {
  expect(await importFolder({ [name]: "x" })).toEqual({
    code: 1,
    text: expect.stringContaining(store),
  });
  expect((await importFolder({}, "--format", "unstorage")).code).toBe(0);
});

test("a symbolic link is a loss", async () => {
  symlinkSync("a", join(directory.path, "link"));
  expect((await importFolder({ a: "1" })).code).toBe(1);
  expect((await importFolder({}, "--allow-loss", "links")).code).toBe(0);
});

test("values of unstorage that resemble items or archives are keys", async () => {
  const files = {
    one: ITEM,
    tags: `[${ITEM},${ITEM}]`,
    "a.json": "{}",
    "b.csv": "1,2",
    zip: "PK\x03\x04",
  };
  expect(await importFolder(files)).toEqual({ code: 0, text: expect.stringContaining("5 items") });
});

test("a folder is no file of a named format", async () => {
  const refusal = { code: 1, text: expect.stringContaining("one by one") } as const;
  expect(await importFolder({ a: ITEM }, "--format", "ndjson")).toEqual(refusal);
});
