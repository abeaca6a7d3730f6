import { afterEach, beforeEach, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import {
  type ListedValue,
  readValueList,
  ValueListWriter,
} from "../../../../src/storage/directory/value-list.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";

const files = createSystemFiles(await systemDriver());
let temporary: TemporaryDirectory;
let path: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "values.sha256");
});
afterEach(() => temporary.remove());

async function write(count: number): Promise<ListedValue[]> {
  const list = new ValueListWriter(files, path);
  const values = Array.from({ length: count }, (_, i) => ({
    name: i.toString(16).padStart(24, "0"),
    sha256: (count - i).toString(16).padStart(64, "0"),
  }));
  for (const value of values) list.add(value);
  await list.end();
  return values;
}

// Written and read 10,000 at a time.
test.each([0, 1, 10_000, 25_001])(
  "a list of %d values is read as it was written",
  async (count) => {
    const values = await write(count);
    expect(JSON.stringify([...readValueList(files, path)]) === JSON.stringify(values)).toBe(true);
  },
);

test("a list that was truncated or has other names is refused", async () => {
  await write(3);
  const text = readFileSync(path, "utf8");
  const others = [text.slice(0, -1), text.replace("values/0", "values/."), `${text}\n`, "x"];
  for (const other of others) {
    writeFileSync(path, other);
    expect(() => [...readValueList(files, path)]).toThrow(path);
  }
});
