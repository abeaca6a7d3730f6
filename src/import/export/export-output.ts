/** The destination of an export, and the state file that lets an unfinished one resume. */
import * as z from "zod";
import { counted } from "../../core/base/counted.ts";
import { CliError, usageError } from "../../program/platform/errors.ts";
import { checkDestination } from "../../program/platform/paths.ts";
import type { Platform, Sha256 } from "../../program/platform/platform.ts";
import { type BulkTarget, differenceOf } from "../../program/remote/bulk-target.ts";
import { beginsAsWritten, readState, SummedWriter } from "../../program/remote/resume.ts";
import { isoTime } from "../../program/text/output.ts";
import type { BulkFormat } from "../formats/bulk-item.ts";
import { EXPORT_LOSSES, type ExportPosition } from "./export-run.ts";

/** After a longer pause, the next run is likely a scheduled one that expects current data. */
const PAUSE_MAX_MS = 3_600_000;

/** The output holds the values, and its state a key. */
const PRIVATE = { secret: true } as const;

/** `FILE.gyre-export`. */
const STATE = z.strictObject({
  gyre: z.literal("export state"),
  version: z.literal(3),
  cluster: z.string(),
  namespace: z.string(),
  namespaceId: z.int(),
  prefix: z.string(),
  format: z.enum(["ndjson", "wrangler"]),
  conflict: z.string(),
  /** Empty for the namespace's default. */
  consistency: z.string(),
  /** Absent at the start. */
  lastKey: z.string().optional(),
  items: z.int(),
  /** Omitted if zero, as in the files of earlier versions. */
  leftOut: z.int().optional(),
  /** Omitted if there are none, likewise. */
  losses: z.partialRecord(z.enum(EXPORT_LOSSES), z.int()).optional(),
  /** Valid length of the output. Resuming truncates the rest. */
  bytes: z.int(),
  /** SHA-256 of these bytes; earlier versions wrote none. */
  sum: z.string().optional(),
  /** Earlier versions wrote none. */
  savedAtMs: z.int().optional(),
});
type State = z.infer<typeof STATE>;

/** The options that determine the output. They must match to resume. */
interface ExportIdentity {
  readonly prefix: string;
  readonly format: BulkFormat;
  readonly conflict: string;
  readonly consistency: string;
}

export interface ExportOutput {
  /** The position at which the output was opened. */
  readonly start: ExportPosition;
  readonly resumeHint: string;
  /** Includes resumed output. */
  readonly written: SummedWriter["written"];
  write(text: string): Promise<void>;
  /** Records that everything up to `position` is written, so that a later export can resume there. */
  remember(position: ExportPosition): Promise<void>;
  sync(): Promise<void>;
  close(): Promise<void>;
  /** Marks the output as complete. REQUIRES: `sync`. */
  finish(): Promise<void>;
}

export function openStdout(platform: Platform): ExportOutput {
  const nothing = (): Promise<void> => Promise.resolve();
  const stdout = { write: platform.stdout.write, sync: nothing, close: nothing };
  const start = { lastKey: undefined, items: 0, leftOut: 0, losses: {} };
  return createOutput(start, new SummedWriter(stdout, 0, platform.sha256()));
}

/**
 * Opens a new file, or resumes an unfinished export with the same options. @throws CliError for any other file,
 * before changing anything.
 */
export async function openOutput(
  platform: Platform,
  file: string,
  options: ExportIdentity,
  target: BulkTarget,
  resumesAnyAge: boolean,
): Promise<ExportOutput> {
  checkDestination(platform, file);
  const statePath = `${file}.gyre-export`;
  const sizeBytes = await platform.files.sizeBytes(file);
  // A user who removed the output wants a fresh export.
  const advice = "choose another FILE to start over";
  const found =
    sizeBytes === undefined ? undefined : await readState(platform, statePath, STATE, advice);
  if (found === undefined && (sizeBytes ?? 0) > 0) {
    throw usageError(`${file} exists and is not an unfinished export: choose another FILE`);
  }
  const identity = { ...target, ...options };
  if (found !== undefined) refuseOther(statePath, found, identity);
  const { state, sum } = await takeOver(platform, file, found, resumesAnyAge);
  const bytes = state?.bytes ?? 0;
  const writer = new SummedWriter(await platform.files.openWrite(file, bytes, PRIVATE), bytes, sum);
  const start = {
    lastKey: state?.lastKey,
    items: state?.items ?? 0,
    leftOut: state?.leftOut ?? 0,
    losses: state?.losses ?? {},
  };
  return {
    ...createOutput(start, writer),
    resumeHint: "; run the same command to resume",
    remember: async ({ lastKey, items, leftOut, losses }) => {
      // The state vouches only for durable bytes. After a failed fsync, lost ones would still match the checksum.
      await writer.sync();
      const position = {
        lastKey,
        items,
        ...(leftOut === 0 ? {} : { leftOut }),
        ...(Object.keys(losses).length === 0 ? {} : { losses }),
      };
      const next: State = {
        gyre: "export state",
        version: 3,
        ...identity,
        ...position,
        ...writer.written(),
        savedAtMs: Math.floor(platform.clock.wallMs()),
      };
      await platform.files.writeText(statePath, `${JSON.stringify(next)}\n`, PRIVATE);
    },
    finish: () => platform.files.remove(statePath),
  };
}

/** The state to continue from, if any, and the checksum of its bytes. @throws CliError if the file has changed. */
async function takeOver(
  platform: Platform,
  file: string,
  found: State | undefined,
  resumesAnyAge: boolean,
): Promise<{ readonly state: State | undefined; readonly sum: Sha256 }> {
  const sum = platform.sha256();
  if (found === undefined || found.bytes === 0) return { state: found, sum };
  if (!(await beginsAsWritten(platform, file, found, sum))) {
    throw new CliError(
      `${file} has changed since the unfinished export wrote it: choose another FILE`,
    );
  }
  const nowMs = platform.clock.wallMs();
  const { savedAtMs = nowMs } = found;
  if (!resumesAnyAge && nowMs - savedAtMs > PAUSE_MAX_MS) {
    await platform.stderr.write(
      `starting over, because the unfinished export of ${isoTime(savedAtMs)} lacks later writes (--resume continues such an export)\n`,
    );
    return { state: undefined, sum: platform.sha256() };
  }
  await platform.stderr.write(
    `resuming after the ${counted(found.items, "key")} already in ${file}, which keep their exported values; remove it to start over\n`,
  );
  return { state: found, sum };
}

function createOutput(start: ExportPosition, writer: SummedWriter): ExportOutput {
  const encoder = new TextEncoder();
  return {
    start,
    resumeHint: "",
    written: () => writer.written(),
    write: async (text) => {
      if (text !== "") await writer.write(encoder.encode(text));
    },
    remember: () => Promise.resolve(),
    sync: () => writer.sync(),
    close: () => writer.close(),
    finish: () => Promise.resolve(),
  };
}

/** @throws CliError (usage) if the state belongs to a different export. */
function refuseOther(path: string, state: State, now: BulkTarget & ExportIdentity): void {
  const advice = "give the same options to resume, or choose another FILE";
  const difference = differenceOf(state, now);
  if (difference !== null) {
    throw usageError(`${path} belongs to an export of ${difference}; ${advice}`);
  }
  const other = (["prefix", "format", "conflict", "consistency"] as const).find(
    (option) => state[option] !== now[option],
  );
  if (other === undefined) return;
  const was = state[other] === "" ? `without --${other}` : `--${other} ${state[other]}`;
  throw usageError(`${path} belongs to another export, ${was}; ${advice}`);
}
