import { backupCluster } from "../../backup/cluster/backup-cluster.ts";
import { hasFile } from "../../backup/cluster/backup-files.ts";
import { describeBackup, summaryOf } from "../../backup/cluster/verify-backup.ts";
import { backupRunningNode, backupStoppedNode } from "../../backup/node-backup.ts";
import { backupPoints } from "../../backup/points/backup-points.ts";
import { REPOSITORY_FILE } from "../../backup/repository/point.ts";
import { isS3 } from "../../backup/repository/s3-address.ts";
import { BACKUP_INTERVAL_MAX_MS } from "../../core/base/backup-age.ts";
import { counted } from "../../core/base/counted.ts";
import type { Manifest } from "../../offline/data-tools.ts";
import { EXIT, type ExitCode, usageError } from "../../program/platform/errors.ts";
import {
  checkDestination,
  checkPath,
  refuseClusterDirectory,
} from "../../program/platform/paths.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { parseDuration } from "../../program/text/duration.ts";
import { humanBytes, printJson } from "../../program/text/output.ts";
import { booleanFlag, type ParsedArgs, refuseFlags, valueFlag } from "../kit/arguments.ts";
import { type Command, makeCommand } from "../kit/command.ts";
import { JSON_ARG, SERVER_ARGS } from "../kit/flags.ts";
import { SESSION_ARGS } from "./backup-flags.ts";
import { holdingsNote, isOfMachine } from "./holdings-note.ts";
import { listPoints } from "./list-points.ts";

const POINT_ARGS = {
  incremental: booleanFlag(
    "With --cluster: keep a repository of restore points there, and add one",
  ),
  full: booleanFlag("Add a full restore point, which needs no earlier one"),
  "new-repository": booleanFlag(
    "Begin a repository for a cluster that has been backed up before. Only for its first point",
  ),
  every: valueFlag("TIME", "Keep running, and add a restore point this often, as in 15m"),
  keep: valueFlag(
    "TIME",
    "Delete the restore points that no time within this period needs, as in 30d",
  ),
  "encrypt-to": valueFlag(
    "KEY,...",
    "Encrypt restore points to these public age keys, separated by commas",
  ),
} as const;

const ARGS = {
  cluster: valueFlag(
    "PLACE",
    "Write all data of the cluster to a directory here, or to s3://BUCKET/PREFIX",
  ),
  ...POINT_ARGS,
  interval: valueFlag(
    "TIME",
    "With --cluster: tell the cluster how often cron or a timer runs this, as in 6h",
  ),
  list: valueFlag("PLACE", "List the restore points of a repository"),
  "allow-gaps": booleanFlag(
    "With --cluster: go on although nodes that are missing may hold further writes",
  ),
  resume: booleanFlag(
    "With --cluster: continue an unfinished backup, which then lacks writes since its first start",
  ),
  ...SESSION_ARGS,
  data: valueFlag("DIR", "Data directory of a stopped node"),
  to: valueFlag("DIR", "With --data: the destination, a new or empty directory"),
  "with-secret": booleanFlag("With --data: include the secret that the node generated for itself"),
  ...SERVER_ARGS,
  "timeout-ms": valueFlag(
    "MS",
    "How long to wait for a node or a silent bucket (default: 120000; for a node's backup, 3600000)",
  ),
  ...JSON_ARG,
} as const;

type Flags = ParsedArgs<typeof ARGS>;

export function backupCommand(platform: Platform): Command {
  return makeCommand({
    name: "backup",
    description: "Back up the whole cluster with --cluster, or one node",
    examples: [
      "gyre backup --cluster /mnt/backups/monday --url http://10.0.0.1:7070",
      "gyre backup --cluster s3://backups/gyre --every 15m --keep 30d --encrypt-to age1...",
      "gyre backup --list s3://backups/gyre",
    ],
    args: ARGS,
    run: (args) => {
      if (args.list !== undefined) return list(platform, args.list, args);
      return args.cluster === undefined
        ? backupNode(platform, args)
        : backupAll(platform, args.cluster, args);
    },
  });
}

async function list(platform: Platform, place: string, args: Flags): Promise<ExitCode> {
  const others = Object.keys(ARGS).filter(
    (name) => !["list", "json", "retry-seconds", "timeout-ms"].includes(name),
  );
  refuseFlags(args, others, "does not go with --list, which reads only the repository");
  if (!isS3(place)) await checkPath(platform, "--list", place);
  return await listPoints(platform, place, args);
}

async function backupAll(platform: Platform, place: string, args: Flags): Promise<ExitCode> {
  refuseFlags(
    args,
    ["data", "to", "with-secret"],
    "is for the backup of one node, not for --cluster",
  );
  if (args.every !== undefined) {
    refuseFlags(args, ["interval"], "does not go with --every, which reports its own");
  }
  const intervalMs = parseDuration("--interval", args.interval);
  if ((intervalMs ?? 0) > BACKUP_INTERVAL_MAX_MS)
    throw usageError("Cannot use --interval above 366d");
  if (!isS3(place)) await checkPath(platform, "--cluster", place);
  if (
    isS3(place) ||
    Object.keys(POINT_ARGS).some((name) => args[name as keyof Flags] !== undefined)
  ) {
    refuseFlags(args, ["resume"], "is not for restore points: each run adds a new one");
    return await backupPoints(platform, place, args, intervalMs);
  }
  checkDestination(platform, place);
  if (await hasFile(platform, place, REPOSITORY_FILE)) {
    throw usageError(`${place} is a repository of restore points. To add one, give --incremental`);
  }
  const manifest = await backupCluster(platform, place, args, intervalMs);
  if (args.json === true) await printJson(platform, summaryOf(place, manifest));
  else await platform.stdout.write(describeBackup(place, manifest));
  return EXIT.done;
}

async function backupNode(platform: Platform, args: Flags): Promise<ExitCode> {
  const { data, to } = args;
  refuseFlags(
    args,
    ["allow-gaps", "resume", "interval", ...Object.keys({ ...SESSION_ARGS, ...POINT_ARGS })],
    "needs --cluster",
  );
  const withSecret = args["with-secret"] === true;
  if ((data === undefined) !== (to === undefined)) {
    throw usageError("--data and --to go together: a running node chooses the destination itself");
  }
  if (data === undefined && withSecret) {
    throw usageError("--with-secret needs --data: a running node never reveals its secret");
  }
  if (data !== undefined) {
    refuseFlags(
      args,
      Object.keys(SERVER_ARGS),
      "is for a running node, and --data for a stopped one",
    );
    await checkPath(platform, "--data", data);
    await refuseClusterDirectory(platform, data);
  }
  if (to !== undefined) await checkPath(platform, "--to", to);
  const made =
    data !== undefined && to !== undefined
      ? {
          path: to,
          manifest: await backupStoppedNode(platform, data, to, withSecret, args.json === true),
        }
      : await backupRunningNode(platform, args);
  // The directory was empty, so all that it holds is the backup.
  if (to !== undefined) platform.ignoreInGit(to, ["*"]);
  if (args.json === true) await printJson(platform, { path: made.path, ...made.manifest });
  else await platform.stdout.write(render(made.path, made.manifest));
  return EXIT.done;
}

function render(path: string, manifest: Manifest): string {
  const { files, values } = manifest;
  const bytes = files.reduce((sum, file) => sum + file.bytes, values?.bytes ?? 0);
  const [kind, name] = isOfMachine(manifest)
    ? ["machine", manifest.machine]
    : ["node", manifest.nodeId.slice(0, 8)];
  return (
    `${path}: ${counted(manifest.rows, "row")} of ${kind} ${name}, ${humanBytes(bytes)}, read back and verified\n` +
    holdingsNote(manifest) +
    `It is one ${kind}'s share of the data: back up every ${kind}, or all data at once with --cluster. Keep the cluster secret elsewhere.\n`
  );
}
