/** Writes the directory of a cluster backup, and the state that lets an unfinished one resume. */
import * as z from "zod";
import { joinBytes } from "../../core/base/bytes.ts";
import { STARTING_OVER } from "../../core/records/backup-entry.ts";
import { CliError, usageError } from "../../program/platform/errors.ts";
import type { Platform, Sha256 } from "../../program/platform/platform.ts";
import { beginsAsWritten, readState, SummedWriter } from "../../program/remote/resume.ts";
import { isoTime } from "../../program/text/output.ts";
import {
  BACKUP_VERSION,
  hasFile,
  MANIFEST_FILE,
  type Manifest,
  RECORDS_FILE,
  SECRET,
  STATE_FILE,
  type StoredTokens,
  SUMMED_FILES,
  SUMS_FILE,
  sumOfText,
  TOKENS_FILE,
  TOTALS,
  withGaps,
} from "./backup-files.ts";
import type { Page } from "./backup-pages.ts";
import type { Catalog } from "./backup-session.ts";
import { wasBeingRestored } from "./whole-namespaces.ts";

/** A backup never overwrites a file, and is never mixed with a node's data or its backup. */
const USED_FILES = [...SUMMED_FILES, SUMS_FILE, "gyre.db", "dev.json"];
const OWN_FILES = [...SUMMED_FILES, SUMS_FILE, STATE_FILE];

const STATE_VERSION = 1;
const STATE = z.strictObject({
  gyre: z.literal("cluster backup state"),
  version: z.literal(STATE_VERSION),
  cluster: z.string(),
  startedAtMs: z.int(),
  /** By id, for the namespaces that existed at the start. */
  totals: z.record(z.string(), TOTALS),
  /** Those of the catalog at the start. Absent if it had none. */
  restores: z.record(z.string(), z.int()).optional(),
  gaps: z.array(z.string()),
  /** Null before the first page and after the last. */
  cursor: z.string().nullable(),
  /** Ignored. The states of 0.5.0 to 0.8.0 may have it. */
  mayStartOver: z.literal(true).optional(),
  isRead: z.boolean(),
  /** The valid length of the records, and their SHA-256. Resuming truncates the rest. */
  bytes: z.int(),
  sum: z.string(),
});
type State = z.infer<typeof STATE>;

export class BackupOutput {
  readonly state: State;
  readonly #platform: Platform;
  readonly #directory: string;
  #writer: SummedWriter;

  /**
   * Begins a backup. An unfinished one of the same cluster is continued with `resumes`, and otherwise replaced: its
   * pages lack the writes since they were read. @throws CliError before changing anything.
   */
  static async open(
    platform: Platform,
    directory: string,
    catalog: Catalog,
    resumes: boolean,
  ): Promise<BackupOutput> {
    const records = `${directory}/${RECORDS_FILE}`;
    const advice = "choose a new directory to start over";
    const found = await readState(platform, `${directory}/${STATE_FILE}`, STATE, advice);
    const sum = platform.sha256();
    if (found === undefined) await refuseUsed(platform, directory, USED_FILES);
    else if (found.cluster !== catalog.clusterId) {
      throw usageError(`${directory} holds an unfinished backup of another cluster: ${advice}`);
    } else if (!resumes) {
      // A crash can leave the state beside a complete backup.
      await refuseUsed(platform, directory, [SUMS_FILE]);
      await platform.stderr.write(
        `starting over, because the unfinished backup of ${isoTime(found.startedAtMs)} lacks later writes (--resume continues such a backup)\n`,
      );
    } else if (found.bytes > 0 && !(await beginsAsWritten(platform, records, found, sum))) {
      throw new CliError(`${records} has changed since the unfinished backup wrote it: ${advice}`);
    } else {
      await platform.stderr.write(
        `resuming the backup that began at ${isoTime(found.startedAtMs)}; later writes may be missing from it\n`,
      );
    }
    const state = (resumes ? found : undefined) ?? newState(platform, catalog, sum);
    await platform.files.makeDirectory(directory);
    platform.ignoreInGit(directory, OWN_FILES);
    // The state comes first, because records without one cannot be resumed.
    await writeJson(platform, `${directory}/${STATE_FILE}`, state);
    const writer = await platform.files.openWrite(records, state.bytes, SECRET);
    return new BackupOutput(platform, directory, state, new SummedWriter(writer, state.bytes, sum));
  }

  constructor(platform: Platform, directory: string, state: State, writer: SummedWriter) {
    this.state = state;
    this.#platform = platform;
    this.#directory = directory;
    this.#writer = writer;
  }

  /** Leaves out the namespaces that were created after the start. */
  async add(page: Page, gaps: readonly string[]): Promise<void> {
    if (page.cursor === STARTING_OVER.cursor) return await this.#startOver();
    const { state } = this;
    const entries = page.entries.filter(({ entry }) => state.totals[entry.namespace] !== undefined);
    await this.#writer.write(joinBytes(entries.map((entry) => entry.bytes)));
    for (const { entry, valueBytes } of entries) {
      const { keys = 0, bytes: before = 0 } = state.totals[entry.namespace] ?? {};
      state.totals[entry.namespace] = { keys: keys + 1, bytes: before + valueBytes };
    }
    this.addGaps(gaps);
    state.cursor = page.cursor;
    state.isRead = page.cursor === null;
  }

  /** The state is saved first, so that it never names more records than the file has. */
  async #startOver(): Promise<void> {
    const platform = this.#platform;
    const sum = this.#platform.sha256();
    const totals = noTotals(Object.keys(this.state.totals));
    await this.#writer.close();
    const empty = { totals, cursor: STARTING_OVER.cursor, bytes: 0, sum: sum.hex() };
    await writeJson(platform, `${this.#directory}/${STATE_FILE}`, { ...this.state, ...empty });
    const file = await platform.files.openWrite(`${this.#directory}/${RECORDS_FILE}`, 0, SECRET);
    this.#writer = new SummedWriter(file, 0, sum);
    Object.assign(this.state, empty);
  }

  addGaps(gaps: readonly string[]): void {
    this.state.gaps = withGaps(this.state.gaps, gaps);
  }

  async checkpoint(): Promise<void> {
    await this.#writer.sync();
    Object.assign(this.state, this.#writer.written());
    await writeJson(this.#platform, `${this.#directory}/${STATE_FILE}`, this.state);
  }

  close(): Promise<void> {
    return this.#writer.close();
  }

  /** `catalog` is the last: a namespace that was deleted or restored meanwhile is left out. REQUIRES: a checkpoint. */
  async finish(catalog: Catalog, tokens: StoredTokens): Promise<Manifest> {
    const platform = this.#platform;
    const { cluster, startedAtMs, totals, gaps, sum } = this.state;
    await this.#readBack();
    const namespaces = catalog.namespaces.flatMap((namespace) => {
      const counts = totals[namespace.id];
      const isLeftOut = counts === undefined || wasBeingRestored(namespace, this.state, catalog);
      return isLeftOut ? [] : [{ namespace, ...counts }];
    });
    const manifest: Manifest = {
      gyre: "cluster backup",
      version: BACKUP_VERSION,
      cluster,
      startedAtMs,
      finishedAtMs: Math.floor(platform.clock.wallMs()),
      namespaces,
      tokens: tokens.length,
      gaps,
    };
    const sums = {
      [MANIFEST_FILE]: await writeJson(platform, `${this.#directory}/${MANIFEST_FILE}`, manifest),
      [TOKENS_FILE]: await writeJson(platform, `${this.#directory}/${TOKENS_FILE}`, { tokens }),
      [RECORDS_FILE]: sum,
    };
    const lines = SUMMED_FILES.map((name) => `${sums[name]}  ${name}\n`);
    await platform.files.writeText(`${this.#directory}/${SUMS_FILE}`, lines.join(""), SECRET);
    await platform.files.remove(`${this.#directory}/${STATE_FILE}`);
    return manifest;
  }

  /** Nothing locks the directory, so a second run of the command may have written to it. @throws CliError */
  async #readBack(): Promise<void> {
    const platform = this.#platform;
    const records = `${this.#directory}/${RECORDS_FILE}`;
    const isWhole =
      (await platform.files.sizeBytes(records)) === this.state.bytes &&
      (await beginsAsWritten(platform, records, this.state, platform.sha256()));
    if (isWhole) return;
    throw new CliError(
      `${records} does not hold what was written to it. Is another backup writing there? Start over in a new directory`,
    );
  }
}

function noTotals(ids: readonly (number | string)[]): State["totals"] {
  return Object.fromEntries(ids.map((id) => [id, { keys: 0, bytes: 0 }]));
}

function newState(platform: Platform, catalog: Catalog, sum: Sha256): State {
  return {
    gyre: "cluster backup state",
    version: STATE_VERSION,
    cluster: catalog.clusterId,
    startedAtMs: Math.floor(platform.clock.wallMs()),
    totals: noTotals(catalog.namespaces.map(({ id }) => id)),
    ...(Object.keys(catalog.restores ?? {}).length > 0 && { restores: catalog.restores }),
    gaps: [],
    cursor: null,
    isRead: false,
    bytes: 0,
    sum: sum.hex(),
  };
}

async function refuseUsed(
  platform: Platform,
  directory: string,
  names: readonly string[],
): Promise<void> {
  for (const name of names) {
    if (!(await hasFile(platform, directory, name))) continue;
    throw usageError(`${directory} already holds ${name}: give each backup a new directory`);
  }
}

/** Returns the file's SHA-256. */
async function writeJson(platform: Platform, path: string, value: object): Promise<string> {
  const text = `${JSON.stringify(value, null, 2)}\n`;
  await platform.files.writeText(path, text, SECRET);
  return sumOfText(platform, text);
}
