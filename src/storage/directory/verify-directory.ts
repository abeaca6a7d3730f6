import { byteString, isBytes } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { largeValueOf } from "../../core/records/large-value.ts";
import type { Sibling } from "../../core/records/version.ts";
import { LockedError } from "../../env/files.ts";
import {
  IN_MEMORY,
  type SqliteDatabase,
  SqliteError,
  type SqliteStatement,
} from "../../env/sqlite.ts";
import type { ValueFiles } from "../../env/value-files.ts";
import { NODE_META } from "../contract/meta-names.ts";
import { setSpilling } from "../repair/spill.ts";
import { attempt, DataDirectoryError } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { checkDatabase, type Verdict } from "./database-check.ts";
import { DirectoryLock, type LockedAccess } from "./directory-lock.ts";
import { setAsideAdvice } from "./foreign-database.ts";
import { decodeHighWater } from "./high-water.ts";
import type { DatabaseState, Identity } from "./identity.ts";
import { findIdentity, IDENTITY_FILES } from "./identity-file.ts";
import { hidesCommits } from "./log-scan.ts";
import { SCRUB_FILE } from "./next-start.ts";
import { readingAsync } from "./reading.ts";
import { decodeLastExit, type LastExit, REPAIR_HISTORY_FILE } from "./repair-history.ts";
import { valueFault } from "./value-check.ts";
import { VALUES_DIRECTORY } from "./values-directory.ts";
import { type DatabaseFigures, type Finding, verifyDatabase } from "./verify-database.ts";

export interface DirectoryReport {
  readonly identity: Identity | null;
  /** Null when the database could not be opened. */
  readonly database: DatabaseFigures | null;
  readonly databaseBytes: number;
  readonly logBytes: number;
  /** The values stored in their own files, all of which were read. */
  readonly largeValues: { readonly count: number; readonly bytes: number };
  readonly findings: readonly Finding[];
}

export interface VerifyParts
  extends Pick<DataDirectoryOptions, "files" | "driver" | "hasher" | "path"> {
  readonly onProgress: (rowsDone: number, rowsTotal: number) => Promise<void>;
}

/** Length of the secret that a node generates for itself (data-directory.ts). */
const SECRET_BYTES = 32;
/** The suffix that ValueFiles gives to a file that it moves aside. */
const DAMAGED_SUFFIX = ".damaged";
/** At most this many such files are reported individually. */
const DAMAGED_NAMED_MAX = 100;

/** What an interrupted start was doing, by the database state in the identity file. */
const UNFINISHED: Partial<Record<DatabaseState, string>> = {
  lost: "it had discarded the database",
  doubtful: "it had detected lost commits",
  behind: "it had detected lost commits",
  dropped: "it was dropping damaged meta rows",
};

const LAST_EXIT: Readonly<Record<LastExit["stage"], string>> = {
  requested: "the node ended itself",
  made: "the node ended itself, and has started since",
  failed:
    "the node ended itself again after a repair, so the next start gives up the database if it is damaged",
  "replacement-failed":
    "a new database was damaged at once, so the next start refuses this disk if it finds the damage",
};

/** Holds the lock of a stopped node's directory while `run` runs. @throws DataDirectoryError */
export async function whileStopped<T>(
  { path, files, driver }: Pick<VerifyParts, "path" | "files" | "driver">,
  run: (access: LockedAccess) => Promise<T>,
): Promise<T> {
  if (!files.exists(`${path}/gyre.db`) && !IDENTITY_FILES.some((f) => files.exists(`${path}/${f}`)))
    throw new DataDirectoryError(`Cannot find a data directory at ${path}`);
  let lock: DirectoryLock;
  try {
    lock = new DirectoryLock({ path, files, driver });
  } catch (cause) {
    if (!(cause instanceof Error && cause.cause instanceof LockedError)) throw cause;
    const message = `Cannot use ${path}: a node is running on it. Stop the node first.`;
    throw new DataDirectoryError(message, { cause });
  }
  try {
    return await run(lock.access);
  } finally {
    lock.release();
  }
}

/** Verifies every file and row of a data directory, read-only. REQUIRES: the caller holds the lock (whileStopped). */
export async function verifyDirectory(parts: VerifyParts): Promise<DirectoryReport> {
  const findings: Finding[] = [];
  const identity = verifyIdentity(parts, findings);
  verifyLog(parts, findings);
  const { path, files } = parts;
  const { database, largeValues, findings: ofTables } = await confirmedPass(parts, identity);
  findings.push(...ofTables);
  verifyHighWater(parts, database, findings);
  verifySecret(parts, findings);
  const verdict = verdictOf(ofTables);
  for (const name of files.list(path)) {
    if (!name.startsWith("gyre.db.") || name.endsWith("-wal") || name.endsWith("-shm")) continue;
    // The next start removes it (database-renewal.ts).
    if (name.startsWith("gyre.db.smaller")) continue;
    const what = identity && setAsideAdvice(parts, name, identity.nodeId);
    findings.push(
      what === null
        ? leftBehind(parts, identity, name, verdict)
        : { kind: "note", where: name, what },
    );
  }
  const databaseBytes = files.sizeBytes(`${path}/gyre.db`) ?? 0;
  const logBytes = files.sizeBytes(`${path}/gyre.db-wal`) ?? 0;
  return { identity, database, databaseBytes, logBytes, findings, largeValues };
}

/** `unknown`: no damage was found, but something could not be examined. */
export function verdictOf(findings: readonly Finding[]): Verdict["state"] {
  if (findings.some(({ kind }) => kind === "damage")) return "damaged";
  return findings.some(({ kind }) => kind === "unchecked") ? "unknown" : "sound";
}

/**
 * False for damage that leaves a backup whole. The rows are read one by one, so a fault of the structure that has cost
 * one has a finding of its own. The markers only repeat such faults, and one identity file is enough.
 */
export function mayAffectRows({ kind, where }: Finding): boolean {
  const harmless = ["tree", "gyre.db.condemned", "gyre.db.disordered", ...IDENTITY_FILES];
  return kind === "damage" && !harmless.includes(where);
}

/** Explains a file beside the database. */
function leftBehind(
  { path, files }: VerifyParts,
  identity: Identity | null,
  name: string,
  verdict: Verdict["state"],
): Finding {
  if (name === "gyre.db.disordered") {
    const what = "a running node found a damaged key: the next start reorders all rows";
    return { kind: "damage", where: name, what };
  }
  if (name === "gyre.db.suspect") {
    const what = "damage was found earlier: the next start checks the whole structure";
    return { kind: "note", where: name, what };
  }
  if (name === SCRUB_FILE) {
    const what = "a repair was requested: after its next start, the node scrubs every row";
    return { kind: "note", where: name, what };
  }
  if (/\.adopt(?:ing)?$/.test(name)) {
    return { kind: "note", where: name, what: "the next start takes that database's identity" };
  }
  if (name === REPAIR_HISTORY_FILE) {
    const last = decodeLastExit(files.read(`${path}/${name}`));
    const what = `${LAST_EXIT[last?.stage ?? "made"]}: ${last?.symptom ?? "the reason is unreadable"}`;
    return { kind: "note", where: name, what };
  }
  if (name !== "gyre.db.condemned") {
    return { kind: "note", where: name, what: "an earlier start kept this as evidence" };
  }
  if (verdict !== "damaged") {
    const what =
      "a running node took the database for broken: the next start checks it, and keeps it if it is sound";
    return { kind: "note", where: name, what };
  }
  const isRefused = identity?.onlyCopy === true && files.exists(`${path}/gyre.db`);
  const next = isRefused
    ? "refuses it, because some of its rows are on no other node"
    : "moves it aside and begins with an empty one, which the other owners fill";
  const what = `a running node found the database broken: if its check agrees, the next start ${next}, unless it can be repaired without losing a row`;
  return { kind: "damage", where: name, what };
}

function verifySecret({ path, files }: VerifyParts, findings: Finding[]): void {
  const bytes = files.sizeBytes(`${path}/secret`);
  if (bytes === undefined || bytes === SECRET_BYTES) return;
  const what = `it has ${counted(bytes, "byte")} instead of ${SECRET_BYTES}: a node that is given no cluster secret cannot start`;
  findings.push({ kind: "damage", where: "secret", what });
}

function verifyIdentity({ path, files }: VerifyParts, findings: Finding[]): Identity | null {
  let newest: Identity | null = null;
  for (const name of IDENTITY_FILES) {
    const found = findIdentity(files, `${path}/${name}`);
    if (found.state !== "whole") {
      const what = found.state === "damaged" ? found.reason : "it is missing";
      findings.push({ kind: "damage", where: name, what });
    } else if (newest === null || found.identity.boots > newest.boots) newest = found.identity;
  }
  const unfinished = newest === null ? undefined : UNFINISHED[newest.database];
  if (unfinished !== undefined) {
    const what = `the last start did not finish: ${unfinished}`;
    findings.push({ kind: "note", where: IDENTITY_FILES[0], what });
  }
  return newest;
}

function verifyLog({ path, files }: VerifyParts, findings: Finding[]): void {
  if (!hidesCommits(files, `${path}/gyre.db-wal`)) return;
  const what = "acknowledged commits follow a damaged frame, and would be dropped";
  findings.push({ kind: "damage", where: "gyre.db-wal", what });
}

function verifyHighWater(
  { path, files }: VerifyParts,
  database: DatabaseFigures | null,
  findings: Finding[],
): void {
  const bytes = files.read(`${path}/high-water`);
  const mark = decodeHighWater(bytes);
  if (bytes !== undefined && mark === 0) {
    const what = "it is torn or empty: the next start recreates it";
    findings.push({ kind: "note", where: "high-water", what });
  }
  if (database === null || database.commits >= mark) return;
  const what = `its newest commit is number ${database.commits}, but should be ${mark}`;
  findings.push({ kind: "damage", where: "gyre.db", what });
}

/** One pass over the database and the large values. */
interface Pass extends Pick<DirectoryReport, "database" | "largeValues" | "findings"> {
  /** SQLite has reported an error or a fault, which a failed read can cause too. */
  readonly isDoubtful: boolean;
}

/** What SQLite reports counts as damage only if a check confirms it. */
async function confirmedPass(parts: VerifyParts, identity: Identity | null): Promise<Pass> {
  const first = await pass(parts, identity);
  if (!first.isDoubtful) return first;
  const verdict = checkDatabase(parts);
  if (verdict.state === "damaged") return first;
  if (verdict.state === "unknown") return unchecked(verdict.reason);
  const second = await pass(parts, identity);
  if (!second.isDoubtful) return second;
  const error = second.findings.find(({ kind }) => kind === "damage")?.what;
  return unchecked(`it passes the check of a start, but some reads fail: ${error}`);
}

function unchecked(what: string): Pass {
  const findings = [{ kind: "unchecked", where: "gyre.db", what }] as const;
  return { database: null, largeValues: { count: 0, bytes: 0 }, findings, isDoubtful: true };
}

async function pass(parts: VerifyParts, identity: Identity | null): Promise<Pass> {
  const findings: Finding[] = [];
  let isDoubtful = false;
  const onDoubt = (): void => {
    isDoubtful = true;
  };
  const values = new NamedValues(parts);
  try {
    const database = await verifyTables(parts, identity, values, { findings, onDoubt });
    // Without a readable database it is unknown which files are referenced.
    if (database !== null)
      findings.push(...movedAside(parts), ...(await values.unreferenced(database.damagedRows > 0)));
    const largeValues = { count: values.count, bytes: values.bytes };
    return { database, largeValues, findings, isDoubtful };
  } finally {
    values.close();
  }
}

async function verifyTables(
  parts: VerifyParts,
  identity: Identity | null,
  values: NamedValues,
  { findings, onDoubt }: { readonly findings: Finding[]; readonly onDoubt: () => void },
): Promise<DatabaseFigures | null> {
  const { path, files, hasher, onProgress } = parts;
  const file = `${path}/gyre.db`;
  const bytes = files.sizeBytes(file);
  if (bytes === undefined || bytes === 0) {
    const what = bytes === 0 ? "it is empty" : "it is missing";
    if (identity?.database !== "none") findings.push({ kind: "damage", where: "gyre.db", what });
    return null;
  }
  try {
    return await readingAsync(parts, file, async (database) => {
      const figures = await verifyDatabase({
        database,
        hasher,
        onFinding: (finding) => findings.push(finding),
        onDoubt,
        onProgress,
        valueFault: (sibling) => values.faultOf(sibling),
        structure: true,
      });
      verifyOwner(database, identity, findings);
      return figures;
    });
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    onDoubt();
    findings.push({ kind: "damage", where: "gyre.db", what: error.message });
    return null;
  }
}

function verifyOwner(
  database: SqliteDatabase,
  identity: Identity | null,
  findings: Finding[],
): void {
  const row = database.prepare("SELECT value FROM meta WHERE name = ?").get(NODE_META);
  const value = row?.["value"];
  if (!isBytes(value) || identity === null) return;
  const owner = byteString(value);
  if (owner === identity.nodeId) return;
  const what = `it belongs to node ${owner.slice(0, 8)}, the directory to ${identity.nodeId.slice(0, 8)}`;
  findings.push({ kind: "damage", where: "gyre.db", what });
}

function movedAside({ path, files }: VerifyParts): Finding[] {
  const names: string[] = [];
  let count = 0;
  for (const name of files.entries(`${path}/${VALUES_DIRECTORY}`)) {
    if (name.endsWith(DAMAGED_SUFFIX) && ++count <= DAMAGED_NAMED_MAX) names.push(name);
  }
  names.sort();
  if (count > names.length) names.push(`*${DAMAGED_SUFFIX} (${count - names.length} more)`);
  const what = "a running node moved it aside: the value is damaged, or its row was lost";
  return names.map((name) => ({ kind: "note", where: `${VALUES_DIRECTORY}/${name}`, what }));
}

/** Compares the value files of a stopped node with the rows that reference them. */
class NamedValues {
  readonly #parts: VerifyParts;
  readonly #files: ValueFiles;
  /** Holds the names seen so far. Beyond 32 MiB, about a million, they spill into the data directory. */
  readonly #seen: SqliteDatabase;
  #insert: SqliteStatement | undefined;
  count = 0;
  bytes = 0;

  constructor(parts: VerifyParts) {
    this.#parts = parts;
    this.#files = parts.files.valueFiles(`${parts.path}/${VALUES_DIRECTORY}`, true);
    this.#seen = parts.driver.open(IN_MEMORY);
  }

  close(): void {
    // The savepoint begins a transaction if none is open, so that the rollback cannot fail.
    this.#seen.exec("SAVEPOINT any; ROLLBACK; PRAGMA temp_store_directory=''");
    this.#seen.close();
  }

  /** Returns false if the name was seen before. @throws DataDirectoryError, since a SqliteError would mean damage. */
  #add(name: string): boolean {
    const { path } = this.#parts;
    return attempt(
      `write a temporary file in ${path}`,
      "It must be writable, and have free space.",
      () => {
        if (this.#insert === undefined) {
          setSpilling(this.#seen, true, `${path}/gyre.db`);
          this.#seen.exec("CREATE TEMP TABLE seen (name PRIMARY KEY) WITHOUT ROWID");
          // A commit for each name would visit every dirty page.
          this.#seen.exec("PRAGMA temp.cache_size=-32768; BEGIN");
          this.#insert = this.#seen.prepare("INSERT OR IGNORE INTO seen VALUES (?) RETURNING 1");
        }
        return this.#insert.all(name).length > 0;
      },
    );
  }

  /** Returns the value's fault, or null. REQUIRES: a large value. */
  async faultOf(sibling: Sibling): Promise<string | null> {
    const name = largeValueOf(sibling)?.name ?? "";
    const fault = await valueFault(this.#parts.hasher, this.#files, sibling);
    // Several rows may reference one file.
    if (this.#add(name)) {
      this.count++;
      this.bytes += this.#files.sizeBytes(name) ?? 0;
    }
    return fault;
  }

  /** Reports the files that no row references. REQUIRES: all rows have been checked. */
  async unreferenced(mayBeOfDamagedRows: boolean): Promise<readonly Finding[]> {
    let count = 0;
    let bytes = 0;
    for await (const name of this.#files.names()) {
      if (!this.#add(name)) continue;
      count++;
      bytes += this.#files.sizeBytes(name) ?? 0;
    }
    if (count === 0) return [];
    const next = mayBeOfDamagedRows
      ? "they may belong to the damaged rows"
      : "interrupted writes left them, and the next start removes them";
    const what = `${count} of its files (${counted(bytes, "byte")}) ${count === 1 ? "is" : "are"} unreferenced: ${next}`;
    return [{ kind: "note", where: VALUES_DIRECTORY, what }];
  }
}
