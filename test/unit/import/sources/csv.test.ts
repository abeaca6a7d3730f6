import { expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import { type CsvOptions, readCsv } from "../../../../src/import/sources/csv.ts";
import { SourceNotes } from "../../../../src/import/sources/source-notes.ts";
import { parsed } from "./parsed.ts";

const CLEAN = 'key,value,expiration\n007,"say ""é""",1893456000\nb, 1.50 ,\nc,,\n';
const ITEMS = [
  { key: "007", value: 'say "é"', expires: 1893456000 },
  { key: "b", value: " 1.50 " },
  { key: "c", value: "" },
];

test.each(
  Object.entries({
    "nothing unusual": CLEAN,
    "a byte order mark": `\uFEFF${CLEAN}`,
    CRLF: CLEAN.replaceAll("\n", "\r\n"),
    CR: CLEAN.replaceAll("\n", "\r"),
    "mixed line ends": CLEAN.replace("\n", "\r\n"),
    "no last line end": CLEAN.trimEnd(),
    semicolons: CLEAN.replaceAll(",", ";"),
    "Excel's sep line": `sep=|\n${CLEAN.replaceAll(",", "|")}`,
    tabs: CLEAN.replaceAll(",", "\t"),
    "empty rows": `\n,,\n${CLEAN.replaceAll("\n", "\n\n,,\n")}`,
    "empty columns": CLEAN.replaceAll("\n", ",,\n"),
    "a quoted header in capitals": CLEAN.replace("key,value", '"Key","VALUE"'),
    "an ISO time": CLEAN.replace("1893456000", "2030-01-01T01:00+01:00"),
    gzip: gzipSync(CLEAN),
    "spaces around its names": CLEAN.replace(
      "key,value,expiration",
      " key ,value\t, expiration\u00a0",
    ),
    "spaces in and around quoted names": CLEAN.replace("key,value", ' "key" ," value "  '),
    "a space after every comma": CLEAN.replaceAll(",", ", "),
    "a space after every tab": CLEAN.replaceAll(",", "\t "),
    "spaces after commas, but not at line ends": CLEAN.replaceAll(",", ", ").replaceAll(
      " \n",
      "\n",
    ),
    "spaces after commas, and empty columns": CLEAN.replaceAll(",", ", ").replaceAll("\n", ",,\n"),
    "spaces before quoted names": CLEAN.replaceAll(",", "; ").replace("value", '"value"'),
    "a padded header that is repeated": `${CLEAN.replace("key", "key ")}key ,value,expiration\nkey,value,expiration`,
  }),
)("a file with %s gives the same items", async (_, file) => {
  expect(await parsed(readCsv, file)).toEqual(ITEMS);
});

test.each([
  ["", "no header"],
  ["a,1\n", "no header"],
  ["key,text\n", "--value-column"],
  ["key,value,ttl\n", 'unknown column "ttl"'],
  ["key,value,Value\n", "two columns"],
  ["key,value, value\n", 'two columns named "value"'],
  ['key,value\na, "1"\n', "does not begin with one"],
  ["key  , value\na    , 1\n", "line 2: the key has spaces around it"],
  ["key,value\na,1,5\n", "line 2: column 3 has no name"],
  ["key,value\na\n", "line 2: the row has 1 cell"],
  ["key,value\na,caf\xe9\n", "line 2: not UTF-8"],
  ['key,value\na,"1\nb,2\n', "never closed"],
  ["key,value,expiration\na,1,01/02/2030\n", "with its zone"],
  ["key,value,expiration\na,1,2030-01-02 10:00\n", "with its zone"],
  ["key,value,expiration\na,1,47484\n", "with its zone"],
  ["key,value,expiration_ttl\na,1,3.600\n", "ambiguous"],
  ["key,value,metadata\na,1,note\n", "metadata to be JSON"],
])("%j is refused: %s", async (file, reason) => {
  expect(await parsed(readCsv, Buffer.from(file, "latin1"))).toEqual([
    expect.stringContaining(reason),
  ]);
});

test("rows before a stray quote are kept, and its line counts the breaks within cells", async () => {
  const value = `${"x".repeat(70_000)}\r\ny`;
  expect(await parsed(readCsv, `key,value\r\na,"${value}"\r\n\r\nb,5" disk\r\n`, 1000)).toEqual([
    { key: "a", value },
    expect.stringContaining("line 5"),
  ]);
});

test.each([
  ["key, value\na,1", "a", "1", false],
  ['key, value\na, " 1, 2"', "a", " 1, 2", false],
  ["key, value\na,  1\na,  1", "a", " 1", true],
  ["key, value\na , 1", "a ", "1", true],
  ['key , value\n"a ", 1', "a ", "1", false],
  ["key, value,metadata\na, 1,", "a", " 1", true],
  ["key, value, metadata\na, 1,  ", "a", "1", false],
  ["key,value\n a , 1 ", " a ", " 1 ", false],
  ['key," value"\na, 1', "a", " 1", false],
  ["key,value\nkey, value", "key", " value", false],
])("%j has the key %j and the value %j", async (file, key, value, warns) => {
  const notes = new SourceNotes();
  for (const chunkBytes of [1, 1000]) {
    const [item] = await parsed((stream) => readCsv(stream, {}, notes), file, chunkBytes);
    expect(item).toEqual({ key, value });
  }
  expect([...notes.warnings]).toEqual(warns ? [expect.stringContaining("line 2")] : []);
});

test("a delimiter and its space may arrive in different chunks", async () => {
  const value = "x".repeat(70_000);
  const file = `key, value\na, ${value}\n${'b, "1"\n'.repeat(5)}`;
  expect(await parsed(readCsv, file, 5)).toEqual([
    { key: "a", value },
    ...Array(5).fill({ key: "b", value: "1" }),
  ]);
});

test("every field of an item can be a column", async () => {
  const file =
    "key,value,value_b64,base64,metadata,Content Type,expiration_ttl\na,,aGk=,,[1],a/b,60\nb,aGk=,,TRUE,,,";
  expect(await parsed(readCsv, file)).toEqual([
    { key: "a", value: "hi", metadata: [1], contentType: "a/b", ttl: 60 },
    { key: "b", value: "hi" },
  ]);
});

test("named columns choose the key and the value, and what is left out is reported", async () => {
  const notes = new SourceNotes();
  const read = (options: CsvOptions) =>
    parsed(
      (stream) => readCsv(stream, options, notes),
      "Users\nid,name,key\n7,Ada,x\nid,name,key\n",
    );
  expect(await read({ keyColumn: "id", valueColumn: "name" })).toEqual([
    { key: "7", value: "Ada" },
  ]);
  expect([...notes.warnings]).toEqual([
    expect.stringContaining("line 1"),
    expect.stringContaining('"key"'),
  ]);
  expect(notes.skippedCount).toBe(1);
  expect(await read({ keyColumn: "id" })).toEqual([
    { key: "7", value: '{"id":"7","name":"Ada","key":"x"}', contentType: "application/json" },
  ]);
});

const JSON_ROW = { contentType: "application/json" };

test.each([
  ['name,"price\n(net)",sku\r\n', "sku", { name: "a", "price\n(net)": "b", sku: "c" }],
  [
    '5" disks\n"x,\r\n";"y;z";"the\r\n""sku"""\n',
    'the "sku"',
    { "x,\r\n": "a", "y;z": "b", 'the\r\n"sku"': "c" },
  ],
  ["name,Value,sku\n", "sku", { name: "a", Value: "b", sku: "c" }],
  [' voilà ,"a, b" ,sku \n', "sku", { voilà: "a", "a, b": "b", sku: "c" }],
  ["name,Name,sku\n", "sku", { name: "a", Name: "b", sku: "c" }],
])("the rows under %j become objects", async (header, keyColumn, row) => {
  const file = header + ["a", "b", "c"].join(header.includes(";") ? ";" : ",");
  expect(await parsed((stream) => readCsv(stream, { keyColumn }), file)).toEqual([
    { key: "c", value: JSON.stringify(row), ...JSON_ROW },
  ]);
});

test("a column named value is the value among fields of an item, and a warning says when it is not", async () => {
  const notes = new SourceNotes();
  const read = (file: string, options: CsvOptions = {}) =>
    parsed((stream) => readCsv(stream, { keyColumn: "id", ...options }, notes), file);
  expect(await read("id,value\n7,x")).toEqual([{ key: "7", value: "x" }]);
  expect(await read("id,value\n7,x", { isWholeRow: true })).toEqual([
    { key: "7", value: '{"id":"7","value":"x"}', ...JSON_ROW },
  ]);
  expect(notes.warnings.size).toBe(0);
  await read("id,value,ttl\n7,x,1");
  expect([...notes.warnings]).toEqual([expect.stringContaining("--value-column")]);
});

test.each([
  ["a,1\nTotal,1", 1],
  ["total,1\na,1", 0],
])("the rows %j give %d warnings about totals", async (rows, count) => {
  const notes = new SourceNotes();
  expect(await parsed((stream) => readCsv(stream, {}, notes), `key,value\n${rows}`)).toHaveLength(
    2,
  );
  expect(notes.warnings.size).toBe(count);
});
