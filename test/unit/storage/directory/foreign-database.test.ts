import { afterEach, beforeEach, expect, test } from "bun:test";
import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import type { Files } from "../../../../src/env/files.ts";
import { type SqliteDriver, SqliteError } from "../../../../src/env/sqlite.ts";
import { decodeIdentity, encodeIdentity } from "../../../../src/storage/directory/identity.ts";
import { IDENTITY_FILES } from "../../../../src/storage/directory/identity-file.ts";
import { contentsOf, openTestDirectory } from "../../../support/data-directories.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";

const driver = await systemDriver();
const system = createSystemFiles(driver);
const ASIDE = "gyre.db.damaged-1";
let temporary: TemporaryDirectory;
let path: string;
let owner: NodeId;

const file = (name: string): string => join(path, name);

// The disk of a killed node, with the identity of one that started before the disk was mounted.
beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
  const real = openTestDirectory(driver, `${path}.real`);
  owner = real.nodeId;
  cpSync(`${path}.real`, path, { recursive: true });
  real.close();
  rmSync(file("lock"));
  mkdirSync(file("values"));
  writeFileSync(file("values/large"), "");
  openTestDirectory(driver, `${path}.early`).close();
  for (const name of IDENTITY_FILES) cpSync(`${path}.early/${name}`, file(name));
});
afterEach(() => temporary.remove());

/** What the next start of 0.4.0 did. The new database gets ahead of the old one. */
function setAside(): void {
  for (const suffix of ["", "-wal"]) renameSync(file(`gyre.db${suffix}`), file(ASIDE + suffix));
  renameSync(file("values"), file(`${ASIDE}-values`));
  for (let i = 0; i < 2; i++) openTestDirectory(driver, path).close();
}

function failingAt(step: number): Files {
  let steps = 0;
  const counted =
    <Given extends unknown[]>(act: (...given: Given) => void) =>
    (...given: Given): void => {
      if (steps++ === step) throw new Error("interrupted");
      act(...given);
    };
  return {
    ...system,
    rename: counted(renameSync),
    write: counted((to, bytes) => writeFileSync(to, bytes)),
  };
}

test("another node's database is refused unchanged, whatever the identity and the markers say", () => {
  const identity = decodeIdentity(readFileSync(file("identity.json")));
  writeFileSync(file("gyre.db.condemned"), "of the other database");
  for (const database of ["ready", "none", "lost"] as const) {
    writeFileSync(file("identity.json"), encodeIdentity({ ...identity, database }));
    const before = contentsOf(path);
    expect(() => openTestDirectory(driver, path)).toThrow("gyre.db.adopt");
    expect(contentsOf(path)).toEqual(before);
  }
});

test("it is refused also on a disk that is too full for a read-only connection", () => {
  const open: SqliteDriver["open"] = (name, options) => {
    if (options?.readOnly === true) throw new SqliteError("full", "no space");
    return driver.open(name);
  };
  expect(() => openTestDirectory({ ...driver, open }, path)).toThrow("gyre.db.adopt");
});

test("one that was set aside is reported at each start", () => {
  setAside();
  const data = openTestDirectory(driver, path);
  data.close();
  expect(data.logger.lines.map(({ event }) => event)).toEqual(["database-of-another-node"]);
});

test("a marker for a missing database moves nothing", () => {
  writeFileSync(file(`${ASIDE}.adopt`), "");
  const before = contentsOf(path);
  expect(() => openTestDirectory(driver, path)).toThrow("Cannot adopt");
  expect(contentsOf(path)).toEqual(before);
});

for (const [name, steps] of [
  ["gyre.db", 4],
  [ASIDE, 11],
] as const) {
  test(`adopting ${name} brings its node back, wherever the start is interrupted`, () => {
    if (name === ASIDE) setAside();
    writeFileSync(file(`${name}.adopt`), "");
    for (let step = 0; step < steps; step++) {
      const copy = `${path}.${step}`;
      cpSync(path, copy, { recursive: true });
      expect(() => openTestDirectory(driver, copy, "power", failingAt(step))).toThrow(
        "interrupted",
      );
      const data = openTestDirectory(driver, copy);
      data.close();
      expect([step, data.nodeId, data.forgotten]).toEqual([step, owner, false]);
      expect(readdirSync(`${copy}/values`)).toEqual(["large"]);
      expect(readdirSync(copy).join()).not.toMatch(/adopt|damaged/);
      expect(readdirSync(copy).join().includes("replaced")).toBe(name === ASIDE);
    }
  });
}
