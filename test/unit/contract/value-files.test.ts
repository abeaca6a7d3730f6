import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, linkSync, readdirSync, readFileSync, statSync } from "node:fs";
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { openValueFiles } from "../../../runtimes/system/value-files.ts";
import { equalBytes } from "../../../src/core/base/bytes.ts";
import { onWriteThread, spareThreads } from "../../../src/env/spare-threads.ts";
import type { ValueFiles } from "../../../src/env/value-files.ts";
import { MemoryValueFiles } from "../../../src/offline/memory-value-files.ts";
import { SimValueFiles } from "../../simulation/sim-value-files.ts";
import { temporaryDirectory } from "../../support/sqlite-drivers.ts";

const A = "a".repeat(24);
const B = "b".repeat(24);
/** More than is written between two syncs, and no round number. */
const LONG = Uint8Array.from({ length: 2_500_001 }, (_, i) => i * 7);

interface Fixture {
  readonly files: ValueFiles;
  remove(): void;
}

/** What every implementation of the ValueFiles port must do. */
function contract(name: string, open: () => Fixture): void {
  describe(`value files: ${name}`, () => {
    let fixture: Fixture;
    let files: ValueFiles;

    beforeEach(() => {
      fixture = open();
      files = fixture.files;
    });
    afterEach(() => fixture.remove());

    async function write(file: string, ...parts: readonly Uint8Array[]): Promise<void> {
      const writer = await files.create(file);
      for (const part of parts) await writer.append(part);
      await writer.end();
    }
    /** A matcher would take seconds for so many bytes. */
    async function holds(file: string, at: number, bytes: Uint8Array): Promise<void> {
      const found = await files.read(file, at, bytes.length);
      expect(found !== undefined && equalBytes(found, bytes)).toBe(true);
    }
    async function names(): Promise<string[]> {
      const found: string[] = [];
      for await (const file of files.names()) found.push(file);
      return found.sort();
    }

    test("a file is what was appended, wherever it is read", async () => {
      const scratch = LONG.slice(0, 1_000);
      const writer = await files.create(A);
      await writer.append(scratch);
      scratch.fill(0);
      await writer.append(LONG.subarray(1_000));
      await writer.end();
      expect(files.sizeBytes(A)).toBe(LONG.length);
      await holds(A, 0, LONG);
      expect(await files.read(A, 999, 3)).toEqual(LONG.slice(999, 1_002));
      expect(await files.read(A, LONG.length - 2, 100)).toEqual(LONG.slice(-2));
      expect(await files.read(A, LONG.length, 100)).toEqual(new Uint8Array(0));
    });

    test("several files can be written concurrently", async () => {
      await Promise.all([write(A, LONG, LONG), write(B, LONG)]);
      expect(files.sizeBytes(A)).toBe(2 * LONG.length);
      await holds(A, LONG.length, LONG);
      await holds(B, 0, LONG);
      expect(await names()).toEqual([A, B]);
    });

    test("a missing file has no bytes, and is removed without an error", async () => {
      expect(await names()).toEqual([]);
      expect(files.sizeBytes(A)).toBe(undefined);
      expect(await files.read(A, 0, 1)).toBe(undefined);
      await files.remove(A);
      await files.markDamaged(A);
    });

    test("a file is gone once it is removed, abandoned or marked as damaged", async () => {
      await write(A, LONG);
      await files.remove(A);
      const writer = await files.create(B);
      await writer.append(LONG);
      await writer.abandon();
      expect(await names()).toEqual([]);
      await write(A, LONG);
      await files.markDamaged(A);
      expect(files.sizeBytes(A)).toBe(undefined);
      expect(await names()).toEqual([]);
    });

    test("a name is used once", async () => {
      await write(A, LONG);
      await expect(files.create(A)).rejects.toThrow();
      expect(files.sizeBytes(A)).toBe(LONG.length);
    });
  });
}

for (const isSynced of [true, false]) {
  contract(`node:fs${isSynced ? "" : ", durability=process"}`, () => {
    const directory = temporaryDirectory();
    return {
      files: openValueFiles(join(directory.path, "data", "values"), isSynced),
      remove: () => directory.remove(),
    };
  });
}
contract("memory", () => ({ files: new MemoryValueFiles(), remove: () => undefined }));
contract("simulator", () => ({ files: new SimValueFiles().open(), remove: () => undefined }));

test("only the owner can read value files, and the first one creates their directory", async () => {
  const directory = temporaryDirectory();
  const path = join(directory.path, "values");
  const files = openValueFiles(path, true);
  expect(existsSync(path)).toBe(false);
  await (await files.create(A)).end();
  expect(statSync(path).mode & 0o777).toBe(0o700);
  expect(statSync(join(path, A)).mode & 0o777).toBe(0o600);
  await files.markDamaged(A);
  expect(readdirSync(path)).toEqual([`${A}.damaged`]);
  directory.remove();
});

// A removed file is freed in parts, and a backup shares its bytes.
test("a removed or abandoned file leaves a hard link to it whole", async () => {
  const directory = temporaryDirectory();
  const path = join(directory.path, "values");
  const files = openValueFiles(path, true);
  const long = Buffer.concat(Array.from({ length: 4 }, () => LONG));
  const ended = await files.create(A);
  await ended.append(long);
  await ended.end();
  const begun = await files.create(B);
  await begun.append(long);
  for (const name of [A, B]) linkSync(join(path, name), join(directory.path, name));
  await Promise.all([files.remove(A), begun.abandon()]);
  expect(readdirSync(path)).toEqual([]);
  for (const name of [A, B]) {
    expect(readFileSync(join(directory.path, name)).equals(long)).toBe(true);
  }
  directory.remove();
});

test("value files wait for a spare thread, and leave the fourth to the log", async () => {
  const directory = temporaryDirectory();
  const files = openValueFiles(directory.path, true);
  const [appended, ended] = [await files.create(A), await files.create(B)];
  const busy = Promise.withResolvers<void>();
  for (let i = 0; i < 3; i++) void spareThreads.take(() => busy.promise);
  let done = 0;
  const all = [
    appended.append(LONG.slice(0, 9)),
    ended.end(),
    files.read(B, 0, 1),
    files.create("c".repeat(24)).then((file) => file.end()),
    files.remove("d".repeat(24)),
  ].map((act) => act.then(() => done++));
  for (let i = 0; i < 50; i++) await stat(directory.path);
  const early = done;
  busy.resolve();
  await Promise.all(all);
  await appended.end();
  directory.remove();
  expect(early).toBe(0);
});

test("a read finds a thread however many fsyncs hang", async () => {
  const directory = temporaryDirectory();
  const busy = Promise.withResolvers<void>();
  for (let i = 0; i < 3; i++) void onWriteThread(() => busy.promise);
  expect(await openValueFiles(directory.path, true).read(A, 0, 1)).toBeUndefined();
  busy.resolve();
  directory.remove();
});
