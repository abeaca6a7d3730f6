/** Records how far a restore has come, so that it can resume in a cluster that is no longer empty. */
import * as z from "zod";
import { bytesToHex } from "../../core/base/bytes.ts";
import { CliError, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { readState } from "../../program/remote/resume.ts";
import { SECRET } from "../cluster/backup-files.ts";

const JOURNAL = z.strictObject({
  gyre: z.literal("restore journal"),
  version: z.literal(1),
  /** Which backup goes where. It must be the same to resume. */
  subject: z.string(),
  id: z.string(),
  /** The ids of the target's namespaces, by name. Empty until all exist. */
  namespaces: z.record(z.string(), z.int()),
  /** The records before this offset are loaded, and these keys with them. */
  bytes: z.int().min(0),
  keys: z.int().min(0),
  /** No sequence from this offset on has been sent. Absent in the journals of earlier versions. */
  sentBytes: z.int().min(0).optional(),
  /** The sequences that a client had begun again before they were sent. */
  restarted: z.array(z.string()).optional(),
  /** With `--only-missing`: the keys before `bytes` that had a value, and their bytes in the backup. */
  kept: z.strictObject({ keys: z.int().min(0), bytes: z.int().min(0) }).optional(),
  /** The namespaces that have passed the check while they were closed. They are not closed again. */
  passed: z.array(z.string()).optional(),
});
type State = z.infer<typeof JOURNAL>;

export interface RestoreJournal {
  readonly path: string;
  readonly state: State;
  save(): Promise<void>;
  remove(): Promise<void>;
}

const ADVICE = "name another journal with --resume";

/** A restore that was refused before it loaded a key leaves nothing to resume. */
function ifBegun(stored: State | undefined): State | undefined {
  return Object.keys(stored?.namespaces ?? {}).length > 0 ? stored : undefined;
}

/** "" if there is nothing to resume. @throws CliError for any other file. */
export async function begunSubject(platform: Platform, path: string): Promise<string> {
  return ifBegun(await readState(platform, path, JOURNAL, ADVICE))?.subject ?? "";
}

/** @throws CliError for the journal of another restore, or any other file. */
export async function openRestoreJournal(
  platform: Platform,
  path: string,
  subject: string,
): Promise<RestoreJournal> {
  const stored = await readState(platform, path, JOURNAL, ADVICE);
  const found = ifBegun(stored);
  if (found !== undefined && found.subject !== subject) {
    throw usageError(
      `${path} belongs to a restore of another backup, namespace or prefix, or differs in --only-missing: ${ADVICE}`,
    );
  }
  // A run that ended before it had created all its namespaces may have closed some under its id.
  const id = stored?.subject === subject ? stored.id : bytesToHex(platform.random.bytes(16));
  const state = found ?? {
    gyre: "restore journal",
    version: 1,
    subject,
    id,
    namespaces: {},
    bytes: 0,
    keys: 0,
    sentBytes: 0,
  };
  const journal: RestoreJournal = {
    path,
    state,
    save: () =>
      platform.files.writeText(path, `${JSON.stringify(state)}\n`, SECRET).catch((cause: Error) => {
        throw new CliError(`${cause.message}. Choose a path for the journal with --resume FILE`, {
          cause,
        });
      }),
    remove: () => platform.files.remove(path),
  };
  // The last run may have ended before its journal was durable.
  if (found !== undefined) await journal.save();
  return journal;
}
