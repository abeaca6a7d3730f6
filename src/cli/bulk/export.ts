import { booleanFlag, optionalOperand, type ParsedArgs, valueFlag } from "../kit/arguments.ts";
import { ignoringClosedPipe } from "../kit/closed-pipe.ts";
import { makeCommand } from "../kit/command.ts";
import { CONNECTION_ARGS, CONSISTENCY_ARG, connect, namespaceOf } from "../kit/connection.ts";
import { CliError, EXIT, type ExitCode, usageError } from "../kit/errors.ts";
import { counted, humanBytes, printJson, terminalName } from "../kit/output.ts";
import { checkPath } from "../kit/paths.ts";
import type { Platform } from "../kit/platform.ts";
import { startProgress } from "../kit/progress.ts";
import { RETRY_ARG, retryBudgetMsOf, watchForStop } from "./bulk-command.ts";
import type { BulkFormat } from "./bulk-item.ts";
import { findTargetAndLimit } from "./bulk-target.ts";
import { closing, formatItem, opening } from "./bulk-write.ts";
import { openOutput, openStdout } from "./export-output.ts";
import { type ItemFormat, runExport } from "./export-run.ts";
import { WranglerFormat } from "./export-wrangler.ts";
import { guardAndPace } from "./target-guard.ts";

const ARGS = {
  file: optionalOperand("the output file; - or omitted for stdout"),
  format: {
    type: "enum",
    options: ["ndjson", "wrangler"] as BulkFormat[],
    description: "ndjson keeps everything, wrangler is for wrangler kv bulk put (default: ndjson)",
  },
  prefix: valueFlag("TEXT", "Only keys with this prefix"),
  conflict: {
    type: "enum",
    options: ["majority", "latest"] as ("majority" | "latest")[],
    description: "Which of several concurrent values to export (default: majority)",
  },
  resume: booleanFlag("Continue an unfinished FILE even after a pause of more than an hour"),
  ...RETRY_ARG,
  quiet: booleanFlag("Print only the summary, no progress"),
  ...CONNECTION_ARGS,
  ...CONSISTENCY_ARG,
  json: booleanFlag("Write the summary as JSON to stdout; needs a FILE"),
} as const;

type ExportFlags = ParsedArgs<typeof ARGS>;

export const exportCommand = makeCommand({
  name: "export",
  description: "Export all keys as NDJSON or as wrangler's bulk JSON",
  args: ARGS,
  run: (args, platform) => exportKeys(platform, args),
});

async function exportKeys(platform: Platform, flags: ExportFlags): Promise<ExitCode> {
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
      onLeftOut: (key, reason) =>
        platform.stderr.write(`left out ${terminalName(JSON.stringify(key))}: ${reason}\n`),
      onProgress: (items) => progress.update(items, `${items} keys`),
      isStopped: () => stop.asked,
    });
    if (end.complete) await output.write(closing(format));
    await output.sync();
  } finally {
    stop.forget();
    await output.close();
  }
  await progress.end(`${end.items} keys`);
  if (!end.complete) throw new CliError(`Stopped after ${end.items} keys${output.resumeHint}`);
  await output.finish();
  const { items, leftOut } = end;
  const { bytes, sum: sha256 } = output.written();
  const seconds = (platform.clock.monotonicMs() - startedMs) / 1000;
  const summary = { format, items, leftOut, bytes, sha256, seconds };
  if (flags.json === true)
    await printJson({ ...platform, stdout: ignoringClosedPipe(platform.stdout) }, summary);
  const rest = leftOut === 0 ? "" : `, and ${leftOut} left out that ${format} does not accept`;
  await platform.stderr.write(
    `${counted(items, "key")}${rest}, ${humanBytes(bytes)} of ${format} in ${seconds.toFixed(1)} s; sha256 ${sha256}\n`,
  );
  const warning = itemFormat.warning(bytes);
  if (warning !== null) await platform.stderr.write(`${warning}\n`);
  return leftOut === 0 ? EXIT.done : EXIT.failed;
}

/** Lossless, so it never omits a key. */
const NDJSON: ItemFormat = {
  textOf: (key, value, index) => formatItem("ndjson", key, value, index === 0),
  warning: () => null,
};
