/** An import from start to end: opens the input and the journal, stores the items, and reads a sample back. */

import { counted } from "../../core/base/counted.ts";
import { usageError } from "../../program/platform/errors.ts";
import { checkPath } from "../../program/platform/paths.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { createBackoff } from "../../program/remote/backoff.ts";
import {
  type BulkFlags,
  retryBudgetMsOf,
  watchForStop,
} from "../../program/remote/bulk-command.ts";
import {
  type FoundTarget,
  findTargetAndLimit,
  isRetryable,
  refuseCounters,
} from "../../program/remote/bulk-target.ts";
import { connect, namespaceOf, parseCount } from "../../program/remote/connection.ts";
import { guardAndPace, type PacedGuard } from "../../program/remote/target-guard.ts";
import { type Progress, startProgress } from "../../program/text/progress.ts";
import type { ItemFault } from "../formats/bulk-item.ts";
import type { ImportLoss } from "../sources/source-notes.ts";
import { checkImported, KeySample } from "./import-check.ts";
import { type ImportJournal, NO_JOURNAL } from "./import-journal.ts";
import { createFaultReport, type ImportSummary, note } from "./import-report.ts";
import { type FaultCause, type ImportCounts, type ImportOptions, runImport } from "./import-run.ts";
import type { Input } from "./input.ts";
import { type InputFlags, openInput } from "./input-open.ts";
import { notingRepeats } from "./seen-keys.ts";

interface ImportFlags extends InputFlags, BulkFlags {
  readonly "dry-run": boolean | undefined;
  readonly "if-absent": boolean | undefined;
  readonly concurrency: string | undefined;
  readonly "batch-items": string | undefined;
}

interface Settings
  extends Pick<
    ImportOptions,
    "client" | "batchOptions" | "ifAbsent" | "batchItems" | "concurrency" | "retryBudgetMs"
  > {
  readonly isDryRun: boolean;
}

/** @throws CliError (usage) */
async function readSettings(platform: Platform, flags: ImportFlags): Promise<Settings> {
  const ifAbsent = flags["if-absent"] === true;
  const { consistency } = flags;
  if (ifAbsent && (consistency === "one" || consistency === "local-quorum")) {
    throw usageError(
      `--if-absent does not go with --consistency ${consistency}, which could overlook a value`,
    );
  }
  return {
    isDryRun: flags["dry-run"] === true,
    // The engine retries only the failed items, not the whole batch.
    client: await connect(platform, flags, { retries: 1 }),
    // The namespace's default level, or a fallback, could overlook a value too.
    batchOptions: ifAbsent
      ? { consistency: consistency ?? "quorum", sloppy: false }
      : { consistency },
    ifAbsent,
    batchItems: parseCount("--batch-items", flags["batch-items"], 1, 1000) ?? 500,
    concurrency: parseCount("--concurrency", flags.concurrency, 1, 256) ?? 8,
    retryBudgetMs: retryBudgetMsOf(flags),
  };
}

export async function importKeys(
  platform: Platform,
  flags: ImportFlags,
  allowed: ReadonlySet<ImportLoss>,
): Promise<ImportSummary> {
  const startedMs = platform.clock.monotonicMs();
  const settings = await readSettings(platform, flags);
  const { isDryRun, retryBudgetMs } = settings;
  if (flags.resume !== undefined) await checkPath(platform, "--resume", flags.resume);
  // Until the items are read, a signal ends the process at once.
  let stop: ReturnType<typeof watchForStop> | undefined;
  const isStopped = () => stop?.asked === true;
  const opened = await openInput(platform, flags, { retryBudgetMs, isStopped });
  // A store has each key once. The search takes memory, so it is left out if nobody asks for its result.
  const input =
    opened.isStore || allowed.has("repeated-keys") ? opened : notingRepeats(platform, opened);
  const journalPath = isDryRun ? null : (flags.resume ?? input.journalPath);
  const faults = createFaultReport(platform);
  const progress = startProgress(platform, "import", input.total, flags.quiet === true);
  const reporting = { faults: faults.report, progress, isStopped };
  let journal = NO_JOURNAL;
  let counts: ImportCounts;
  try {
    if (isDryRun) {
      stop = watchForStop(platform);
      counts = await checkOnly(input, reporting);
    } else {
      const found = await waitForTarget(platform, flags, settings);
      const { target } = found;
      if (journalPath !== null) {
        journal = await input.openJournal(journalPath, target, flags.resume !== undefined);
        await announceResume(platform, journal, journalPath);
      }
      await refuseCounters(settings.client, target.namespace);
      const guard = guardAndPace(platform, settings.client, found, adviceOf(journalPath));
      stop = watchForStop(platform);
      counts = await store(platform, { ...settings, journal, guard }, input, reporting);
    }
  } finally {
    stop?.forget();
    await input.close();
    await journal.close();
  }
  const isComplete = counts.failed === 0 && !stop.asked;
  if (isComplete) await journal.remove();
  await faults.flush();
  await progress.end(note(counts));
  return {
    isComplete,
    counts,
    input,
    isStopped: stop.asked,
    seconds: (platform.clock.monotonicMs() - startedMs) / 1000,
    isDryRun,
    causes: faults.causes,
    resumeFrom: journal.isKept ? journalPath : null,
  };
}

function adviceOf(journalPath: string | null): string {
  const remove = journalPath === null ? "" : `remove the journal ${journalPath} and `;
  return `The keys imported so far may be gone. Check the address, then ${remove}run the import again`;
}

/** Identifies the cluster and namespace that the import is bound to, with the retry budget of a batch. */
async function waitForTarget(
  platform: Platform,
  flags: ImportFlags,
  settings: Settings,
): Promise<FoundTarget> {
  const backoff = createBackoff(platform, settings.retryBudgetMs);
  for (let hasWarned = false; ; hasWarned = true) {
    try {
      return await findTargetAndLimit(settings.client, namespaceOf(platform, flags));
    } catch (error) {
      if (!isRetryable(error)) throw error;
      if (!hasWarned && settings.retryBudgetMs > 0) {
        const seconds = settings.retryBudgetMs / 1000;
        await platform.stderr.write(`${error.message}; retrying for ${seconds} s\n`);
      }
      if (!(await backoff.pause(error))) throw error;
    }
  }
}

interface Reporting {
  readonly faults: (fault: ItemFault, cause: FaultCause) => void;
  readonly progress: Progress;
  readonly isStopped: () => boolean;
}

async function announceResume(
  platform: Platform,
  { acknowledgedBefore, reached }: ImportJournal,
  path: string,
): Promise<void> {
  if (acknowledgedBefore > 0) {
    await platform.stderr.write(
      `resuming after ${counted(acknowledgedBefore, "item")} that ${path} records as acknowledged; keys deleted or changed since are not restored\n`,
    );
  }
  if (reached > 0) {
    await platform.stderr.write(
      `resuming after ${counted(reached, "item")}: those that the store no longer holds are put again (--resume ${path} skips this check)\n`,
    );
  }
}

async function store(
  platform: Platform,
  settings: Settings & { readonly journal: ImportJournal; readonly guard: PacedGuard },
  input: Input,
  { faults, progress, isStopped }: Reporting,
): Promise<ImportCounts> {
  const withUnread = (counts: ImportCounts) => ({
    ...counts,
    resumed: counts.resumed + input.read.resumed,
  });
  const sample = new KeySample();
  const counts = await runImport(platform, input.items, {
    ...settings,
    sample,
    onFault: faults,
    onProgress: (now) => {
      const read = input.isStore ? `${input.read.items} read, ` : "";
      progress.update(input.done(), read + note(withUnread(now)));
    },
    isStopped,
  });
  if (counts.failed > 0 || isStopped()) return withUnread(counts);
  const { sampled, missing, unread } = await checkImported(platform, sample, {
    ...settings,
    isStopped,
  });
  if (unread > 0)
    input.notes.warnings.add(
      `the cluster did not let ${unread} of ${counted(sampled, "sampled key")} be read back`,
    );
  if (missing.length > 0) {
    // With --resume, the journal would skip the keys that are gone.
    await settings.journal.remove();
    const reason =
      `The cluster no longer holds ${missing.length} of ${counted(sampled, "key that was", "keys that were")} read back as a sample, ` +
      `such as ${JSON.stringify(missing[0])}. Unless a client has deleted them on purpose, run the import again`;
    faults({ raw: null, key: null, reason }, "unacknowledged");
  }
  return withUnread({
    ...counts,
    imported: counts.imported - missing.length,
    failed: missing.length,
  });
}

async function checkOnly(
  input: Input,
  { faults, progress, isStopped }: Reporting,
): Promise<ImportCounts> {
  const counts: ImportCounts = { imported: 0, resumed: 0, kept: 0, expired: 0, failed: 0 };
  for await (const parsed of input.items) {
    if (isStopped()) break;
    progress.update(input.done(), `${input.read.items} checked`);
    if (parsed.status === "item") continue;
    counts.failed += 1;
    faults(parsed.fault, "input");
  }
  return counts;
}
