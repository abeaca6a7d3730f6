import { type PruneReport, parseKeep, pruneRepository } from "../../backup/points/prune.ts";
import { isS3 } from "../../backup/repository/s3-address.ts";
import { counted } from "../../core/base/counted.ts";
import { EXIT, type ExitCode, usageError } from "../../program/platform/errors.ts";
import { checkPath } from "../../program/platform/paths.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { givenUrl } from "../../program/remote/connection.ts";
import { humanBytes, isoTime, printJson, table } from "../../program/text/output.ts";
import type { ParsedArgs } from "../kit/arguments.ts";
import { booleanFlag, refuseFlags, valueFlag } from "../kit/arguments.ts";
import { type Command, makeCommand } from "../kit/command.ts";
import { JSON_ARG, RETRY_ARG, SERVER_ARGS } from "../kit/flags.ts";

const ARGS = {
  repository: {
    type: "positional",
    required: true,
    description: "a directory, or s3://BUCKET/PREFIX",
  },
  keep: valueFlag("TIME", "Every time within this period stays restorable, as in 30d"),
  "dry-run": booleanFlag("Show what would be deleted, and delete nothing"),
  unfinished: booleanFlag(
    "Also delete recent unfinished full points. Only while no backup is running",
  ),
  ...SERVER_ARGS,
  url: { ...SERVER_ARGS.url, description: "Also consult the clock of this cluster (GYRE_URL)" },
  "timeout-ms": {
    ...SERVER_ARGS["timeout-ms"],
    description: "How long to wait for a silent bucket or node (default: 120000)",
  },
  ...RETRY_ARG,
  ...JSON_ARG,
} as const;

type Flags = ParsedArgs<typeof ARGS>;

export function pruneCommand(platform: Platform): Command {
  return makeCommand({
    name: "prune",
    description: "Delete old restore points from a repository",
    examples: ["gyre prune s3://backups/gyre --keep 30d --dry-run"],
    args: ARGS,
    run: (args) => prune(platform, args.repository, args),
  });
}

async function prune(platform: Platform, place: string, flags: Flags): Promise<ExitCode> {
  const keepMs = parseKeep(flags.keep);
  if (keepMs === undefined) throw usageError("Missing --keep: the period to keep, as in 30d");
  if (givenUrl(platform, flags) === undefined)
    refuseFlags(flags, ["token-file", "ca-file"], "is for the cluster: name one with --url");
  if (!isS3(place)) await checkPath(platform, "REPOSITORY", place);
  const report = await pruneRepository(platform, place, keepMs, flags);
  if (flags.json === true) await printJson(platform, report);
  else await platform.stdout.write(describe(report));
  return EXIT.done;
}

function describe({ dryRun, fromMs, generations }: PruneReport): string {
  const rows = generations.map(({ generation, bytes, isKept, reason }) => [
    generation,
    humanBytes(bytes),
    isKept ? "keep" : "delete",
    reason,
  ]);
  const expired = generations.filter(({ isKept }) => !isKept);
  const size = humanBytes(expired.reduce((sum, { bytes }) => sum + bytes, 0));
  return (
    (rows.length > 0 ? table(["GENERATION", "SIZE", "ACTION", "REASON"], rows) : "") +
    `The period begins at ${isoTime(Math.max(0, fromMs))}. ` +
    `${dryRun ? "Without --dry-run, this would delete" : "Deleted"} ${counted(expired.length, "generation")}, ${size}.\n`
  );
}
