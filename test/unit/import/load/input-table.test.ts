import { expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { gzipSync } from "node:zlib";
import { createFakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, ORIGIN } from "../../../support/http-world.ts";

const TABLE = "key,value\na,1\n";
const ITEM = '{"key":"a","value":"1"}';

async function check(name: string, content: string | Uint8Array, ...flags: string[]) {
  const platform = createFakePlatform();
  platform.stdinBytes = new Uint8Array(Buffer.from(content));
  platform.stored.set(name, platform.stdinBytes);
  const code = await platform.run("import", name, "--dry-run", "--json", ...flags);
  return { code, errors: platform.errText(), ...JSON.parse(platform.outText() || "{}") };
}

test.each([
  ["in.csv", TABLE, "csv", 1],
  ["IN.TSV", `\uFEFF${TABLE.replaceAll(",", "\t")}`, "csv", 1],
  ["in.Csv.gz", gzipSync(TABLE), "csv", 1],
  ["braces.csv", "key,value\n{user}:1,a\n", "csv", 1],
  ["cells.csv", 'key,value\na,"[\n{""key"":1}]"\n', "csv", 1],
  ["lines.csv", `\uFEFF\n${ITEM}\n${ITEM}`, "ndjson", 2],
  ["array.tsv.gz", gzipSync(`[\n ${ITEM}]`), "wrangler", 1],
  ["none.csv", "[]", "wrangler", 0],
  ["empty.csv", "\n", "ndjson", 0],
])("%s needs no --format", async (name, content, format, items) => {
  expect(await check(name, content)).toMatchObject({ code: 0, format, items });
});

test("a table below a title is still a table, and the title is a loss", async () => {
  const text = `[Export]\n${TABLE}`;
  expect(await check("in.csv", text)).toMatchObject({
    code: 1,
    format: "csv",
    items: 1,
    losses: ["titles"],
  });
  expect(await check("in.csv", text, "--allow-loss", "titles")).toMatchObject({ code: 0 });
});

test("JSON below a stray line is still JSON", async () => {
  const summary = await check("in.csv", `key,value\n${ITEM}\n`);
  expect(summary).toMatchObject({ format: "ndjson", items: 2, failed: 1 });
});

test("the options for CSV need no --format either", async () => {
  const summary = await check("in.csv", "sku;name\n7;Lamp", "--key-column", "sku");
  expect(summary).toMatchObject({ code: 0, format: "csv", items: 1 });
});

test.each([
  ["-", TABLE, "", 1, "needs --format csv"],
  ["in.csv.txt", TABLE, "", 1, "needs --format csv"],
  ["in.txt", TABLE, "--whole-row", 2, "it is for --format csv"],
  ["in.csv", TABLE, "--format=ndjson", 1, "looks like a table"],
  ["in.csv", TABLE, "--bulk-get", 2, "it is for --format workers-kv"],
  ["in.csv", ITEM, "--whole-row", 2, "holds JSON"],
  ["in.csv", '{\n"a": 1\n}', "", 1, "--format json-map"],
  ["in.csv", "", "--whole-row", 1, "no header"],
  ["in.csv.zip", "PK\x03\x04", "--whole-row", 1, "unzip -p"],
])("%s with %j and the flag %j is refused", async (name, content, flag, code, reason) => {
  const summary = await check(name, content, ...(flag === "" ? [] : [flag]));
  expect(summary).toMatchObject({ code, errors: expect.stringContaining(reason) });
});

test("a file that is longer than the part that decides is read once and whole", async () => {
  const hash = (data: string | Uint8Array) => createHash("sha256").update(data).digest("hex");
  const rows = Array.from({ length: 3000 }, (_, i) => `k${i},${hash(String(i))}\n`);
  const text = `key,value\n${rows.join("")}`;
  for (const content of [text, gzipSync(text)]) {
    const summary = await check("in.csv", content);
    expect(summary).toMatchObject({ code: 0, items: 3000, sha256: hash(content) });
  }
});

test("a journal that 0.3.0 has stored resumes, without --format too", async () => {
  const platform = createFakePlatform();
  platform.servers.set(ORIGIN, serverOf(await createHttpWorld()));
  await platform.files.writeText("in.csv", "key,value\na, 1\nb\n");
  expect(await platform.run("import", "in.csv", "--format", "csv", "--resume", "journal")).toBe(1);
  const [header] = ((await platform.files.readText("journal")) ?? "").split("\n");
  const run = '{"from":0,"to":0,"sum":"a1591ec7023c6d26f6f19f3d87051452"}';
  await platform.files.writeText("journal", `${header}\n${run}\n`);
  await platform.files.writeText("in.csv", "key,value\na, 1\nb,2\n");
  expect(await platform.run("import", "in.csv", "--resume", "journal", "--json")).toBe(0);
  expect(JSON.parse(platform.outText())).toMatchObject({ imported: 1, resumed: 1 });
});
