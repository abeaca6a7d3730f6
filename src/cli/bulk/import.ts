import type { GyreClient } from "../../client/client.ts";
import type { BatchOptions } from "../../client/types.ts";
import { createBackoff } from "../kit/backoff.ts";
import { type Command, makeCommand } from "../kit/command.ts";
import {
  CONNECTION_ARGS,
  CONSISTENCY_ARG,
  connect,
  namespaceOf,
  parseCount,
} from "../kit/connection.ts";
import { EXIT, type ExitCode } from "../kit/errors.ts";
import { counted } from "../kit/output.ts";
import type { Platform, Sha256 } from "../kit/platform.ts";
import { type Progress, startProgress } from "../kit/progress.ts";
import { type BulkFlags, RETRY_ARG, retryBudgetMsOf, watchForStop } from "./bulk-command.ts";
import { type BulkFormat, type ItemFault, type ParsedItem, parseItem } from "./bulk-item.ts";
import { readItems } from "./bulk-read.ts";
import { BulkSyntaxError } from "./bulk-source.ts";
import { type BulkTarget, findTarget, isRetryable, refuseCounters } from "./bulk-target.ts";
import { type ImportJournal, NO_JOURNAL, openJournal } from "./import-journal.ts";
import { createFaultReport, note, summarize } from "./import-report.ts";
import { type ImportCounts, runImport } from "./import-run.ts";

export function importCommand(platform: Platform): Command {
  return makeCommand({
    name: "import",
    description: "Import keys from NDJSON or from wrangler's bulk JSON",
    args: {
      file: { type: "positional", required: true, description: "the input file; - for stdin" },
      format: {
        type: "enum",
        options: ["auto", "ndjson", "wrangler"] as ("auto" | BulkFormat)[],
        description: "auto detects it from the start of the file (default: auto)",
      },
      "dry-run": { type: "boolean", description: "Validate the input, store nothing" },
      resume: {
        type: "string",
        valueHint: "FILE",
        description: "Journal file: skip the items that it records as acknowledged",
      },
      concurrency: {
        type: "string",
        valueHint: "N",
        description: "Batches in flight (default: 8)",
      },
      "batch-items": {
        type: "string",
        valueHint: "N",
        description: "Keys per batch, up to 1000 (default: 500)",
      },
      ...RETRY_ARG,
      quiet: { type: "boolean", description: "Print only errors and the summary, no progress" },
      ...CONNECTION_ARGS,
      ...CONSISTENCY_ARG,
      json: { type: "boolean", description: "Write the summary as JSON to stdout" },
    },
    run: (args) => importFile(platform, args),
  });
}

interface ImportFlags extends BulkFlags {
  readonly file: string;
  readonly format?: "auto" | BulkFormat | undefined;
  readonly "dry-run"?: boolean | undefined;
  readonly resume?: string | undefined;
  readonly concurrency?: string | undefined;
  readonly "batch-items"?: string | undefined;
}

interface Settings {
  readonly isDryRun: boolean;
  readonly client: GyreClient;
  readonly batchOptions: BatchOptions;
  readonly batchItems: number;
  readonly concurrency: number;
  readonly retryBudgetMs: number;
}

/** @throws CliError (usage) */
async function readSettings(platform: Platform, flags: ImportFlags): Promise<Settings> {
  return {
    isDryRun: flags["dry-run"] === true,
    // The engine retries only the failed items, not the whole batch.
    client: await connect(platform, flags, { retries: 1 }),
    batchOptions: { consistency: flags.consistency },
    batchItems: parseCount("--batch-items", flags["batch-items"], 1, 1000) ?? 500,
    concurrency: parseCount("--concurrency", flags.concurrency, 1, 256) ?? 8,
    retryBudgetMs: retryBudgetMsOf(flags),
  };
}

async function importFile(platform: Platform, flags: ImportFlags): Promise<ExitCode> {
  const startedMs = platform.clock.monotonicMs();
  const settings = await readSettings(platform, flags);
  const { isDryRun } = settings;
  const input = await openInput(platform, flags, settings);
  const faults = createFaultReport(platform);
  const progress = startProgress(platform, "import", input.sizeBytes, flags.quiet === true);
  const stop = watchForStop(platform);
  let counts: ImportCounts;
  try {
    counts = isDryRun
      ? await checkOnly(input, faults.report, () => stop.asked)
      : await store(platform, settings, input, {
          faults: faults.report,
          progress,
          isStopped: () => stop.asked,
        });
  } finally {
    stop.forget();
    await input.journal.close();
  }
  const isComplete = counts.failed === 0 && !stop.asked;
  if (isComplete) await input.journal.remove();
  await faults.flush();
  await progress.end(note(counts));
  const { name, read, sum, journal, journalPath } = input;
  const summary = {
    counts,
    input: { name, ...read, sha256: stop.asked ? null : sum.hex() },
    seconds: (platform.clock.monotonicMs() - startedMs) / 1000,
    isDryRun,
    resumeFrom: journal.isKept ? journalPath : null,
  };
  await summarize(platform, summary, flags.json === true);
  return isComplete ? EXIT.done : EXIT.failed;
}

interface Input {
  readonly name: string;
  /** Null for stdin. */
  readonly sizeBytes: number | null;
  readonly items: AsyncIterable<ParsedItem>;
  readonly journal: ImportJournal;
  /** Null without a journal. */
  readonly journalPath: string | null;
  readonly sum: Sha256;
  /** Updated as the items are read. */
  readonly read: { bytes: number; items: number; format: BulkFormat };
}

async function openInput(
  platform: Platform,
  flags: ImportFlags,
  settings: Settings,
): Promise<Input> {
  const isStdin = flags.file === "-";
  const source = isStdin
    ? { sizeBytes: null, stream: platform.stdin.stream() }
    : await platform.files.openRead(flags.file);
  const besideInput = isStdin ? null : `${flags.file}.gyre-import`;
  const journalPath = settings.isDryRun ? null : (flags.resume ?? besideInput);
  const target = journalPath === null ? null : await waitForTarget(platform, flags, settings);
  if (!settings.isDryRun) await refuseCounters(settings.client, namespaceOf(platform, flags));
  const journal =
    journalPath === null || target === null
      ? NO_JOURNAL
      : await openJournal(platform, journalPath, target, flags.resume !== undefined);
  const sum = platform.sha256();
  const read: Input["read"] = { bytes: 0, items: 0, format: "ndjson" };
  const format = flags.format === undefined || flags.format === "auto" ? null : flags.format;
  return {
    name: isStdin ? "stdin" : flags.file,
    sizeBytes: source.sizeBytes,
    items: parsedItems(source.stream, format, sum, read),
    journal,
    journalPath,
    sum,
    read,
  };
}

/** Identifies the cluster and namespace that the journal belongs to, with the retry budget of a batch. */
async function waitForTarget(
  platform: Platform,
  flags: ImportFlags,
  settings: Settings,
): Promise<BulkTarget> {
  const backoff = createBackoff(platform, settings.retryBudgetMs);
  for (let hasWarned = false; ; hasWarned = true) {
    try {
      return await findTarget(settings.client, namespaceOf(platform, flags));
    } catch (error) {
      if (!isRetryable(error)) throw error;
      if (!hasWarned && settings.retryBudgetMs > 0) {
        const seconds = settings.retryBudgetMs / 1000;
        await platform.stderr.write(`${error.message}; retrying for ${seconds} s\n`);
      }
      if (!(await backoff.pause())) throw error;
    }
  }
}

async function* parsedItems(
  stream: ReadableStream<Uint8Array>,
  format: BulkFormat | null,
  sum: Sha256,
  read: Input["read"],
): AsyncGenerator<ParsedItem, void, void> {
  async function* counted(): AsyncGenerator<Uint8Array, void, void> {
    const reader = stream.getReader();
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      sum.update(value);
      read.bytes += value.length;
      yield value;
    }
  }
  const rawItems = readItems(counted(), format, (found) => {
    read.format = found;
  });
  try {
    for await (const raw of rawItems) {
      read.items += 1;
      yield parseItem(raw);
    }
  } catch (error) {
    // The items before the error are stored. The rest of the file cannot be parsed.
    if (!(error instanceof BulkSyntaxError)) throw error;
    yield { status: "fault", fault: { raw: null, key: null, reason: error.message } };
  }
}

interface Reporting {
  readonly faults: (fault: ItemFault) => void;
  readonly progress: Progress;
  readonly isStopped: () => boolean;
}

async function store(
  platform: Platform,
  settings: Settings,
  input: Input,
  reporting: Reporting,
): Promise<ImportCounts> {
  const { journal } = input;
  const { acknowledgedBefore, reached } = journal;
  const path = input.journalPath;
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
  return await runImport(platform, input.items, {
    ...settings,
    journal,
    onFault: reporting.faults,
    onProgress: (counts) => reporting.progress.update(input.read.bytes, note(counts)),
    isStopped: reporting.isStopped,
  });
}

async function checkOnly(
  input: Input,
  onFault: (fault: ItemFault) => void,
  isStopped: () => boolean,
): Promise<ImportCounts> {
  const counts: ImportCounts = { imported: 0, resumed: 0, expired: 0, failed: 0 };
  for await (const parsed of input.items) {
    if (isStopped()) break;
    if (parsed.status === "item") continue;
    counts.failed += 1;
    onFault(parsed.fault);
  }
  return counts;
}
