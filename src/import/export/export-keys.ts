/** An export from start to end: opens or resumes the output, and writes every key to it. */

import { counted } from "../../core/base/counted.ts";
import { CliError, usageError } from "../../program/platform/errors.ts";
import { checkPath } from "../../program/platform/paths.ts";
import type { Platform } from "../../program/platform/platform.ts";
import {
  type BulkFlags,
  retryBudgetMsOf,
  watchForStop,
} from "../../program/remote/bulk-command.ts";
import { findTargetAndLimit } from "../../program/remote/bulk-target.ts";
import { connect, namespaceOf } from "../../program/remote/connection.ts";
import { guardAndPace } from "../../program/remote/target-guard.ts";
import { terminalName } from "../../program/text/output.ts";
import { startProgress } from "../../program/text/progress.ts";
import type { BulkFormat } from "../formats/bulk-item.ts";
import { closing, formatItem, opening } from "../formats/bulk-write.ts";
import { openOutput, openStdout } from "./export-output.ts";
import {
  type ExportOptions,
  type ExportPosition,
  type ItemFormat,
  runExport,
} from "./export-run.ts";
import { nameWarning, transactionWarning } from "./export-warnings.ts";
import { WranglerFormat } from "./export-wrangler.ts";

/** The summary counts the rest. */
const SIBLINGS_SHOWN_MAX = 20;

interface ExportFlags extends BulkFlags {
  readonly file: string | undefined;
  readonly format: BulkFormat | undefined;
  readonly prefix: string | undefined;
  readonly conflict: "majority" | "latest" | undefined;
  readonly resume: boolean | undefined;
}

/** What `--json` prints. */
interface ExportSummary {
  readonly format: BulkFormat;
  readonly items: number;
  /** The keys that the format does not accept. */
  readonly leftOut: number;
  readonly losses: ExportPosition["losses"];
  readonly bytes: number;
  readonly sha256: string;
  readonly seconds: number;
}

export interface Exported {
  readonly summary: ExportSummary;
  /** What the file's reader may object to, or not expect. */
  readonly warnings: readonly string[];
}

/** @throws CliError, also if a signal stops it. */
export async function exportKeys(platform: Platform, flags: ExportFlags): Promise<Exported> {
  const startedMs = platform.clock.monotonicMs();
  const format = flags.format ?? "ndjson";
  const retryBudgetMs = retryBudgetMsOf(flags);
  const client = await connect(platform, flags);
  const { file, prefix } = flags;
  const isStdout = file === undefined || file === "-";
  if (isStdout && flags.json === true)
    throw usageError("Cannot write both the keys and the --json summary to stdout: give a FILE");
  if (isStdout && flags.resume === true) throw usageError("--resume needs a FILE");
  const conflict = flags.conflict ?? "majority";
  const identity = { prefix: prefix ?? "", format, conflict, consistency: flags.consistency ?? "" };
  if (!isStdout) await checkPath(platform, "FILE", file);
  // Not retried: a wrong address should fail at once.
  const found = await findTargetAndLimit(client, namespaceOf(platform, flags));
  const { target } = found;
  const output = isStdout
    ? openStdout(platform)
    : await openOutput(platform, file, identity, target, flags.resume === true);
  const progress = startProgress(platform, "export", null, flags.quiet === true);
  const stop = watchForStop(platform);
  const itemFormat =
    format === "wrangler" ? new WranglerFormat(() => platform.clock.wallMs()) : NDJSON;
  let end: Awaited<ReturnType<typeof runExport>>;
  try {
    if (output.written().bytes === 0) {
      // Save the state before the first byte: a non-empty file without state cannot be resumed.
      await output.remember(output.start);
      await output.write(opening(format));
    }
    end = await runExport(platform, output.start, {
      client,
      namespace: target.namespace,
      guard: guardAndPace(platform, client, found, "The export is incomplete"),
      prefix,
      format: itemFormat,
      conflict,
      consistency: flags.consistency,
      retryBudgetMs,
      write: output.write,
      onPage: output.remember,
      ...omissionReports(platform),
      onProgress: (items) => progress.update(items, counted(items, "key")),
      isStopped: () => stop.asked,
    });
    if (end.complete) await output.write(closing(format));
    await output.sync();
  } finally {
    stop.forget();
    await output.close();
  }
  await progress.end(counted(end.items, "key"));
  if (!end.complete)
    throw new CliError(`Stopped after ${counted(end.items, "key")}${output.resumeHint}`);
  await output.finish();
  const { items, leftOut, losses } = end;
  const { bytes, sum: sha256 } = output.written();
  const seconds = (platform.clock.monotonicMs() - startedMs) / 1000;
  const summary = { format, items, leftOut, losses, bytes, sha256, seconds };
  const warnings = [
    itemFormat.warning(bytes),
    isStdout ? null : nameWarning(file, format),
    found.hasTransactions ? transactionWarning(target.namespace) : null,
  ];
  return { summary, warnings: warnings.filter((warning) => warning !== null) };
}

function omissionReports({ stderr }: Platform): Pick<ExportOptions, "onLeftOut" | "onSiblings"> {
  const quoted = (key: string): string => terminalName(JSON.stringify(key));
  let shown = 0;
  return {
    onLeftOut: (key, reason) => stderr.write(`left out ${quoted(key)}: ${reason}\n`),
    onSiblings: async (key, count) => {
      if (++shown > SIBLINGS_SHOWN_MAX) return;
      await stderr.write(`left out ${counted(count, "concurrent value")} of ${quoted(key)}\n`);
    },
  };
}

/** Has a form for every value, so it never omits a key. */
const NDJSON: ItemFormat = {
  textOf: (key, value, index) => formatItem("ndjson", key, value, index === 0),
  warning: () => null,
};
