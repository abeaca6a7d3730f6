import { importKeys } from "../../import/load/import-keys.ts";
import { FILE_FORMATS, type InputFormat, STORE_FORMATS } from "../../import/load/input.ts";
import { IMPORT_LOSSES } from "../../import/sources/source-notes.ts";
import { EXIT } from "../../program/platform/errors.ts";
import { booleanFlag, operand, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { CONNECTION_ARGS, CONSISTENCY_ARG, RETRY_ARG } from "../kit/flags.ts";
import { allowedLosses, allowLossArg, lossAdvice } from "./allowed-losses.ts";
import { summarize } from "./import-summary.ts";

const INPUT_ARGS = {
  file: operand("a file, a folder, a redis:// or workers-kv:// address, or - for stdin"),
  format: {
    type: "enum",
    options: ["auto", ...FILE_FORMATS, ...STORE_FORMATS] as ("auto" | InputFormat)[],
    description:
      "auto detects all but json-map, and csv only in a .csv or .tsv file (default: auto)",
  },
  encoding: valueFlag(
    "NAME",
    "Encoding of a JSON or CSV file, such as utf-16le or windows-1252 (default: utf-8)",
  ),
  "key-column": valueFlag("NAME", "CSV: the column of the keys (default: key)"),
  "value-column": valueFlag(
    "NAME",
    "CSV: store this column, and drop unknown ones (default: value)",
  ),
  "whole-row": booleanFlag("CSV: store each row as a JSON object, whatever its columns are called"),
  "source-secret-file": valueFlag(
    "FILE",
    "File with the source's password or API token (GYRE_SOURCE_SECRET holds it itself)",
  ),
  "source-cert-file": valueFlag("FILE", "Redis: a TLS client certificate in PEM"),
  "source-key-file": valueFlag(
    "FILE",
    "Redis: its private key in PEM (default: the certificate's file)",
  ),
  "allow-stale": booleanFlag("Redis: read a replica even if it may be cut off from its primary"),
  "source-url": valueFlag("URL", "Workers KV: the API's base URL (default: Cloudflare's)"),
  "bulk-get": booleanFlag(
    "Workers KV: read 100 text values per request; may drop a leading byte order mark",
  ),
} as const;

const ARGS = {
  ...INPUT_ARGS,
  ...allowLossArg(IMPORT_LOSSES),
  "if-absent": booleanFlag("Keep the keys that have a value, instead of overwriting them"),
  "dry-run": booleanFlag("Validate the input, store nothing"),
  resume: valueFlag("FILE", "Journal file: skip the items that it records as acknowledged"),
  concurrency: valueFlag("N", "Batches in flight (default: 8)"),
  "batch-items": valueFlag("N", "Keys per batch, up to 1000 (default: 500)"),
  ...RETRY_ARG,
  quiet: booleanFlag("Print only errors and the summary, no progress"),
  ...CONNECTION_ARGS,
  ...CONSISTENCY_ARG,
  json: booleanFlag("Write the summary as JSON to stdout"),
} as const;

export const importCommand = makeCommand({
  name: "import",
  description: "Import keys from JSON, CSV, Workers KV, Redis, Deno KV or unstorage",
  args: ARGS,
  run: async (args, platform) => {
    const allowed = allowedLosses(args["allow-loss"], IMPORT_LOSSES);
    const summary = await importKeys(platform, args, allowed);
    await summarize(platform, summary, args.json === true);
    const advice = lossAdvice(summary.input.notes.losses, allowed);
    await platform.stderr.write(advice);
    return summary.isComplete && advice === "" ? EXIT.done : EXIT.failed;
  },
});
