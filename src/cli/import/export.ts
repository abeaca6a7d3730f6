import { counted } from "../../core/base/counted.ts";
import { type Exported, exportKeys } from "../../import/export/export-keys.ts";
import { EXPORT_LOSSES, type ExportLoss } from "../../import/export/export-run.ts";
import type { BulkFormat } from "../../import/formats/bulk-item.ts";
import { EXIT, type ExitCode } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { humanBytes, printJson } from "../../program/text/output.ts";
import { booleanFlag, optionalOperand } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { CONNECTION_ARGS, CONSISTENCY_ARG, PREFIX_ARG, RETRY_ARG } from "../kit/flags.ts";
import { ignoringClosedPipe } from "../kit/guarded-output.ts";
import { PARTIAL_PREFIX_ARG, refusePartialPrefix } from "../kit/partial-prefix.ts";
import { allowedLosses, allowLossArg, lossAdvice } from "./allowed-losses.ts";

const ARGS = {
  file: optionalOperand("the output file; - or omitted for stdout"),
  format: {
    type: "enum",
    options: ["ndjson", "wrangler"] as BulkFormat[],
    description: "wrangler is for wrangler kv bulk put, and drops content types (default: ndjson)",
  },
  ...PREFIX_ARG,
  ...PARTIAL_PREFIX_ARG,
  conflict: {
    type: "enum",
    options: ["majority", "latest"] as ("majority" | "latest")[],
    description: "Which of several concurrent values to export (default: majority)",
  },
  ...allowLossArg(EXPORT_LOSSES),
  resume: booleanFlag("Continue an unfinished FILE even after a pause of more than an hour"),
  ...RETRY_ARG,
  quiet: booleanFlag("Print only the summary, no progress"),
  ...CONNECTION_ARGS,
  ...CONSISTENCY_ARG,
  json: booleanFlag("Write the summary as JSON to stdout; needs a FILE"),
} as const;

export const exportCommand = makeCommand({
  name: "export",
  description: "Export all keys as NDJSON or as wrangler's bulk JSON",
  args: ARGS,
  run: async (args, platform) => {
    refusePartialPrefix(args);
    const allowed = allowedLosses(args["allow-loss"], EXPORT_LOSSES);
    return await report(platform, await exportKeys(platform, args), allowed, args.json === true);
  },
});

const LOST: Readonly<Record<ExportLoss, string>> = {
  siblings: "had concurrent values that are left out",
  "expiring-keys": "would expire too soon for the format",
};

async function report(
  platform: Platform,
  { summary, warnings }: Exported,
  allowed: ReadonlySet<ExportLoss>,
  isJson: boolean,
): Promise<ExitCode> {
  const { format, items, leftOut, losses, bytes, sha256, seconds } = summary;
  if (isJson)
    await printJson({ ...platform, stdout: ignoringClosedPipe(platform.stdout) }, summary);
  const rest = leftOut === 0 ? "" : `, and ${leftOut} left out that ${format} does not accept`;
  await platform.stderr.write(
    `${counted(items, "key")}${rest}, ${humanBytes(bytes)} of ${format} in ${seconds.toFixed(1)} s; sha256 ${sha256}\n`,
  );
  for (const warning of warnings) await platform.stderr.write(`${warning}\n`);
  const found = new Set(EXPORT_LOSSES.filter((loss) => losses[loss] !== undefined));
  for (const loss of found)
    await platform.stderr.write(`${counted(losses[loss] ?? 0, "key")} ${LOST[loss]}\n`);
  const advice = lossAdvice(found, allowed);
  await platform.stderr.write(advice);
  return leftOut === 0 && advice === "" ? EXIT.done : EXIT.failed;
}
