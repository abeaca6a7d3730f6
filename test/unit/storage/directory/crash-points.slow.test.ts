/**
 * Interrupted starts. After each step of one start that changes a file, the test records what a kill and a power cut
 * would leave. From each such state, and after a full disk, the next start must reach the same result.
 */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { createSystemRandom } from "../../../../runtimes/system/system-random.ts";
import type { Files } from "../../../../src/env/files.ts";
import { type SqliteDriver, SqliteError } from "../../../../src/env/sqlite.ts";
import { REBUILDING_META } from "../../../../src/storage/contract/meta-names.ts";
import { RESTORED_SIDE_TABLE } from "../../../../src/storage/contract/side-tables.ts";
import type { Manifest } from "../../../../src/storage/directory/manifest.ts";
import { restoreBackup } from "../../../../src/storage/directory/restore.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { type StoreBench, storeOver } from "../../../support/store-bench.ts";

type Mode = "power" | "process";
/** What is in a directory: names and bytes. */
type Content = ReadonlyMap<string, Buffer>;

const driver = await systemDriver();
const hasher = await createTestHasher();
const random = createSystemRandom();
const system = createSystemFiles(driver);
const PROMISE = Uint8Array.of(7, 1, 201, 33, 7);
const PADDING = "x".repeat(60);
const KEYS = Array.from({ length: 12 }, (_, i) => `key-${String(i).padStart(3, "0")}`);
const DATABASE = ["gyre.db", "gyre.db-wal"];
let temporary: TemporaryDirectory;
let path: string;
beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
});
afterEach(() => temporary.remove());
function load(from = path): Map<string, Buffer> {
  const names = readdirSync(from).filter((name) => name !== "lock" && name !== "backups");
  return new Map(names.map((name) => [name, readFileSync(join(from, name))]));
}
function lay(content: Content): void {
  rmSync(path, { recursive: true, force: true });
  mkdirSync(path);
  for (const [name, bytes] of content) writeFileSync(join(path, name), bytes);
}
/** Sees each step that changes files. `before` may throw. `synced`: which names are then on the disk as they are. */
interface Watch {
  before(step: string): void;
  after(step: string, synced: readonly string[]): void;
}
const NOBODY: Watch = { before: () => undefined, after: () => undefined };

/** Nothing is really synced: the test itself decides what a power cut takes. */
function watchedFiles(watch: Watch): Files {
  const step = (what: string, file: string, synced: readonly string[], run: () => void): void => {
    watch.before(`${what} ${basename(file)}`);
    run();
    watch.after(`${what} ${basename(file)}`, synced);
  };
  return {
    ...system,
    write: (file, bytes) => {
      const half = bytes.subarray(0, bytes.length / 2);
      step("begin", file, [`${basename(file)}.new`], () => writeFileSync(`${file}.new`, half));
      step("write", file, [basename(file), "removals"], () => {
        writeFileSync(`${file}.new`, bytes);
        renameSync(`${file}.new`, file);
      });
    },
    rename: (from, to) =>
      step("rename", from, [basename(to), "removals"], () => renameSync(from, to)),
    remove: (file) => step("remove", file, [], () => system.remove(file)),
    sync: (file) => step("sync", file, [basename(file)], () => undefined),
    openSynced: (file) => ({
      sync: () => expect.unreachable(),
      syncNow: () => step("sync", file, [basename(file)], () => undefined),
      close: () => undefined,
    }),
    openMark: (file) => {
      const mark = system.openMark(file);
      return { ...mark, write: (bytes) => step("mark", file, [], () => mark.write(bytes)) };
    },
  };
}
function watchedDriver(watch: Watch): SqliteDriver {
  const open: SqliteDriver["open"] = (file, options) => {
    const database = driver.open(file, options);
    if (options?.readOnly === true) return database;
    let isFull = true;
    const step = <T>(sql: string, run: () => T): T => {
      isFull = /synchronous=(\w+)/.exec(sql)?.[1]?.startsWith("FULL") ?? isFull;
      const isMove = sql.includes("checkpoint(");
      if (!isMove && !/\bCOMMIT\b/.test(sql)) return run();
      watch.before(`COMMIT ${sql}`);
      const result = run();
      watch.after(`COMMIT ${sql}`, isFull || isMove ? DATABASE : []);
      return result;
    };
    return {
      backupTo: (to) => database.backupTo(to),
      abandon: () => database.abandon(),
      exec: (sql) =>
        step(sql, () => database.exec(sql.replace(/synchronous=\w+/, "synchronous=OFF"))),
      prepare: (sql) => {
        const statement = database.prepare(sql);
        return {
          run: (...values) => step(sql, () => statement.run(...values)),
          get: (...values) => step(sql, () => statement.get(...values)),
          all: (...values) => step(sql, () => statement.all(...values)),
        };
      },
      close: () => {
        database.close();
        watch.after("close", DATABASE);
      },
    };
  };
  return { name: driver.name, open };
}
/** A start, and what a node finds after it. `use` may go on with it. */
function start(mode: Mode, watch = NOBODY, use?: (bench: StoreBench) => void) {
  const files = watchedFiles(watch);
  const directory = openTestDirectory(watchedDriver(watch), path, mode, files);
  try {
    const { disk, forgotten } = directory;
    const isRebuilding = disk.getMeta(REBUILDING_META) !== undefined;
    const isTrusted = disk.getMeta("cluster/id") !== undefined;
    const promise = String(disk.getMeta("promise"));
    const bench = storeOver(hasher, disk, { random });
    const { store, clock } = bench;
    const rows = [...KEYS, "new"].map((key) => String(bench.values(key)).replace(PADDING, ""));
    if (use !== undefined) use(bench);
    for (; use === undefined && store.isRestoring; clock.endTurn()) store.drainRestored(1_000);
    const sideTable = store.scanSideTable(RESTORED_SIDE_TABLE, null, 1_000).rows;
    const held = sideTable.map((row) => (row.state === "record" ? row.key.text : row.state)).sort();
    store.close();
    directory.close();
    const names = [...load().keys()].filter((name) => !name.includes(".damaged-")).sort();
    // Reported only once. Later starts find it in the meta rows.
    const rebuild =
      forgotten === true || (isRebuilding && !isTrusted) ? "all" : isRebuilding && "rows";
    const lasting = { rebuild, promise, rows, held, names };
    return { lasting, actor: store.actorId };
  } finally {
    directory.close();
  }
}
interface Situation {
  readonly content: Content;
  readonly actor: string;
  /** How long the log was after the layout, and then after each row. */
  readonly logs: readonly number[];
}
function used(mode: Mode, how: "killed" | "stopped", isOnlyCopy = false): Situation {
  let content: Content = new Map();
  const logs: number[] = [];
  const { actor } = start(mode, NOBODY, ({ store, write, clock }) => {
    const size = (): number => logs.push(readFileSync(join(path, "gyre.db-wal")).length);
    store.meta.set("cluster/id", Uint8Array.of(1));
    store.meta.set("layout/document", new Uint8Array(200).fill(5));
    size();
    store.meta.set("promise", PROMISE);
    for (const [i, key] of KEYS.entries()) {
      write(key, `${PADDING}${i}`);
      clock.endTurn();
      size();
    }
    content = load();
  });
  if (isOnlyCopy) {
    const directory = openTestDirectory(driver, path, mode);
    directory.setOnlyCopy(true);
    directory.close();
  }
  return { actor, logs, content: how === "killed" ? content : load() };
}
function change(from: Situation, name: string, to: (bytes: Buffer) => Buffer | null): Situation {
  const content = new Map(from.content);
  const bytes = to(Buffer.from(content.get(name) ?? ""));
  if (bytes === null) content.delete(name);
  else content.set(name, bytes);
  return { ...from, content };
}
/** `where`: in rows, whose values follow, or in the index. */
function flip(bytes: Buffer, find: string | Uint8Array, where?: "row" | "index"): Buffer {
  for (let at = bytes.indexOf(find); at >= 0; at = bytes.indexOf(find, at + 1)) {
    const isRow = bytes.subarray(at, at + 250).includes(PADDING);
    if (where === undefined || isRow === (where === "row")) bytes[at] = (bytes[at] ?? 0) ^ 0x10;
  }
  return bytes;
}
async function restored(wholeCluster: boolean): Promise<Situation> {
  const { actor } = used("power", "stopped");
  const directory = openTestDirectory(driver, path);
  const { path: backup } = await directory.backup("1", () => true);
  directory.close();
  const target = join(temporary.path, "restored");
  const parts = { files: system, driver, hasher, backup, target };
  const afresh = ({ nodeId, clusterId }: Manifest) => ({
    identity: { nodeId, clusterId },
    meta: new Map(),
  });
  await restoreBackup({
    ...parts,
    afresh: wholeCluster ? (_found, manifest) => afresh(manifest) : null,
  });
  return { actor, logs: [], content: load(target) };
}
function cutLog(mode: Mode, commits: number): Situation {
  const from = used(mode, "killed");
  return change(from, "gyre.db-wal", (log) => log.subarray(0, from.logs[commits]));
}
function rotten(mode: Mode, isLost: boolean): Situation {
  const from = change(used(mode, "stopped"), "gyre.db", (bytes) => flip(bytes, "key-005", "row"));
  const lost = change(from, "gyre.db", (bytes) => flip(bytes, "ey-005", "index"));
  return change(isLost ? lost : from, "gyre.db.disordered", (none) => none);
}
const SITUATIONS: Readonly<Record<string, (mode: Mode) => Situation | Promise<Situation>>> = {
  "a kill": (mode) => used(mode, "killed"),
  "a log without its last rows": (mode) => cutLog(mode, 6),
  "a log without a promise": (mode) => cutLog(mode, 0),
  "a log that is gone": (mode) => change(used(mode, "killed"), "gyre.db-wal", () => null),
  "a rotten key": (mode) => rotten(mode, false),
  "a rotten key that nothing tells": (mode) => rotten(mode, true),
  "a damaged small value in the only copy": (mode) =>
    change(used(mode, "stopped", true), "gyre.db", (bytes) => flip(bytes, PROMISE)),
  "an emptied file": (mode) => change(used(mode, "killed"), "gyre.db", () => Buffer.alloc(0)),
  "a condemned file": (mode) =>
    change(rotten(mode, true), "gyre.db.condemned", () => Buffer.from("broken")),
  "a condemned file that is sound": (mode) =>
    change(used(mode, "killed"), "gyre.db.condemned", () => Buffer.from("broken")),
  "a restored backup": () => restored(false),
  "a restored cluster": () => restored(true),
};

/** Every state that an interrupted start could leave. `ran`: the node had finished rebuilding and written a row. */
function cutShort(mode: Mode, content: Content): { step: string; ran: boolean; left: Content }[] {
  const found = new Map<string, { step: string; ran: boolean; left: Content }>();
  const durable = new Map(content);
  let phase: "start" | "between" | "ran" = "start";
  const keep = (step: string, left: Content): void => {
    const all = [...left].sort(([a], [b]) => (a < b ? -1 : 1));
    const { hi, lo } = hasher.hash64(Buffer.concat(all.flatMap(([n, b]) => [Buffer.from(n), b])));
    const ran = phase === "ran";
    if (phase !== "between") found.set(`${hi} ${lo}`, { step, ran, left });
  };
  const after: Watch["after"] = (step, synced) => {
    const now = load();
    for (const [name, bytes] of now) if (synced.includes(name)) durable.set(name, bytes);
    const removed = synced.includes("removals") ? [...durable.keys()] : [];
    for (const name of removed) if (!now.has(name)) durable.delete(name);
    keep(`a kill after ${step}`, now);
    keep(`a power cut after ${step}`, new Map(durable));
  };
  lay(content);
  start(mode, { ...NOBODY, after }, ({ store, write, clock }) => {
    phase = "between";
    store.meta.delete(REBUILDING_META);
    store.meta.set("cluster/id", Uint8Array.of(1));
    write("new", "new");
    clock.endTurn();
    phase = "ran";
    after("a write", []);
  });
  return [...found.values()];
}
for (const [what, make] of Object.entries(SITUATIONS)) {
  for (const mode of ["power", "process"] as const) {
    test(`${what}: a start that is interrupted changes nothing, durability ${mode}`, async () => {
      const { content, actor } = await make(mode);
      const again = (left: Content): ReturnType<typeof start> => {
        lay(left);
        return start(mode);
      };
      const whole = again(content);
      const expectSame = (step: string, left: Content): void => {
        const found = again(left);
        const isNew = found.actor !== actor;
        expect([step, found.lasting]).toEqual([step, whole.lasting]);
        expect([step, isNew || whole.actor === actor]).toEqual([step, true]);
        expect([step, start(mode).lasting]).toEqual([step, whole.lasting]);
      };
      for (const { step, ran, left } of cutShort(mode, content)) {
        if (!ran) expectSame(step, left);
        else if (mode === "power" || step.startsWith("a kill")) {
          const { rebuild, rows } = again(left).lasting;
          expect([step, rebuild, rows.at(-1)]).toEqual([step, false, "new"]);
        }
      }
      for (let space = 0, isFull = true; isFull; space++) {
        isFull = false;
        let steps = 0;
        const before = (step: string): void => {
          if (!/^(begin|write|COMMIT)/.test(step) || steps++ < space) return;
          isFull = true;
          throw new SqliteError("full", "no room");
        };
        lay(content);
        try {
          start(mode, { ...NOBODY, before }, () => undefined);
        } catch (error) {
          expect(String(error)).toContain("no room");
        }
        expectSame(`no room after ${space} steps`, load());
      }
    });
  }
}
