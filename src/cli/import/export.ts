import { counted } from "../../core/base/counted.ts";
import { type Exported, exportKeys } from "../../import/export/export-keys.ts";
import type { BulkFormat } from "../../import/formats/bulk-item.ts";
import { EXIT, type ExitCode } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { humanBytes, printJson } from "../../program/text/output.ts";
import { booleanFlag, optionalOperand } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { CONNECTION_ARGS, CONSISTENCY_ARG, PREFIX_ARG, RETRY_ARG } from "../kit/flags.ts";
import { ignoringClosedPipe } from "../kit/guarded-output.ts";

const ARGS = {
  file: optionalOperand("the output file; - or omitted for stdout"),
  format: {
    type: "enum",
    options: ["ndjson", "wrangler"] as BulkFormat[],
    description: "ndjson keeps everything, wrangler is for wrangler kv bulk put (default: ndjson)",
  },
  ...PREFIX_ARG,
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

export const exportCommand = makeCommand({
  name: "export",
  description: "Export all keys as NDJSON or as wrangler's bulk JSON",
  args: ARGS,
  run: async (args, platform) =>
    await report(platform, await exportKeys(platform, args), args.json === true),
});

async function report(
  platform: Platform,
  { summary, warnings }: Exported,
  isJson: boolean,
): Promise<ExitCode> {
  const { format, items, leftOut, bytes, sha256, seconds } = summary;
  if (isJson)
    await printJson({ ...platform, stdout: ignoringClosedPipe(platform.stdout) }, summary);
  const rest = leftOut === 0 ? "" : `, and ${leftOut} left out that ${format} does not accept`;
  await platform.stderr.write(
    `${counted(items, "key")}${rest}, ${humanBytes(bytes)} of ${format} in ${seconds.toFixed(1)} s; sha256 ${sha256}\n`,
  );
  for (const warning of warnings) await platform.stderr.write(`${warning}\n`);
  return leftOut === 0 ? EXIT.done : EXIT.failed;
}
