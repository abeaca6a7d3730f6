import { isClusterBackup } from "../../backup/cluster/backup-files.ts";
import { isRepository } from "../../backup/points/choose-point.ts";
import { isS3 } from "../../backup/repository/s3-address.ts";
import { counted } from "../../core/base/counted.ts";
import {
  type DataWorld,
  type DirectoryReport,
  requestDataRepair,
  verdictOf,
  verifyData,
} from "../../offline/data-tools.ts";
import { isMachineDirectory, verifyMachine } from "../../offline/machine-tools.ts";
import { isNodeBackup, verifyNodeBackup } from "../../offline/verify-node-backup.ts";
import { EXIT, type ExitCode, usageError } from "../../program/platform/errors.ts";
import { checkPath, refuseClusterDirectory } from "../../program/platform/paths.ts";
import type { Platform } from "../../program/platform/platform.ts";
import {
  bootsText,
  humanBytes,
  isoTime,
  printJson,
  terminalName,
} from "../../program/text/output.ts";
import { withMemberProgress, yieldingProgress } from "../../program/text/progress.ts";
import { booleanFlag, valueFlag } from "../kit/arguments.ts";
import { type Command, makeCommand } from "../kit/command.ts";
import { JSON_ARG, RETRY_ARG } from "../kit/flags.ts";
import { CHOICE_ARGS, refuseChoice } from "./backup-flags.ts";
import { verifyBackup, verifyPoints } from "./verify-cluster.ts";
import { refuseBackupsDirectory, refuseDenied } from "./wrong-path.ts";

export function verifyCommand(platform: Platform): Command {
  return makeCommand({
    name: "verify",
    description: "Check a backup, restore points, or a stopped node's data",
    args: {
      directory: {
        type: "positional",
        required: true,
        description: "the backup, s3://BUCKET/PREFIX, or the data directory",
      },
      repair: booleanFlag(
        "If a data directory is damaged, make its node repair it after the next start",
      ),
      ...CHOICE_ARGS,
      ...RETRY_ARG,
      "timeout-ms": valueFlag("MS", "How long to wait for a silent bucket (default: 120000)"),
      ...JSON_ARG,
    },
    run: async (args) => {
      if (!isS3(args.directory)) await checkPath(platform, "DIRECTORY", args.directory);
      if (await isRepository(platform, args.directory)) {
        refuseRepair(args);
        return await verifyPoints(platform, args.directory, args);
      }
      refuseChoice(args, args.directory);
      if (await isClusterBackup(platform, args.directory)) {
        refuseRepair(args);
        return await verifyBackup(platform, args.directory, args.json === true);
      }
      await refuseDenied(platform, args.directory);
      await refuseClusterDirectory(platform, args.directory);
      await refuseBackupsDirectory(platform, args.directory);
      const world = await platform.openDataWorld(args.directory);
      if (isNodeBackup(world.files, args.directory)) {
        refuseRepair(args);
        return await verifyBackupOfNode(platform, world, args);
      }
      if (isMachineDirectory(world, args.directory)) {
        return await verifyMembers(platform, world, args);
      }
      const progress = yieldingProgress(platform, "verify", args.json === true);
      const report = await verifyData(world, args.directory, progress.onProgress);
      await progress.end();
      const verdict = verdictOf(report.findings);
      const sound = verdict === "sound";
      const repairRequested = await repairIfAsked(world, args, args.directory, report);
      if (args.json === true)
        await printJson(platform, { sound, verdict, repairRequested, ...report });
      else await platform.stdout.write(render(args.directory, report, repairRequested));
      return sound ? EXIT.done : EXIT.failed;
    },
  });
}

interface Flags {
  readonly directory: string;
  readonly repair?: boolean | undefined;
  readonly json?: boolean | undefined;
}

function refuseRepair({ repair, directory }: Flags): void {
  if (repair !== true) return;
  throw usageError(
    `Cannot use --repair on ${directory}: it is a backup, and only a node's data directory can be repaired`,
  );
}

/** Returns whether a repair was requested. A database that could not be checked is left alone. */
async function repairIfAsked(
  world: DataWorld,
  { repair }: Flags,
  path: string,
  { findings }: DirectoryReport,
): Promise<boolean> {
  if (repair !== true || verdictOf(findings) !== "damaged") return false;
  await requestDataRepair(world, path);
  return true;
}

/** The machine is as sound as its worst member. */
async function verifyMembers(
  platform: Platform,
  world: DataWorld,
  flags: Flags,
): Promise<ExitCode> {
  const { directory: root, json: isJson = false } = flags;
  const machine = await withMemberProgress(platform, "verify", isJson, (progressOf) =>
    verifyMachine(world, root, progressOf),
  );
  const repaired = new Set<number>();
  for (const { index, path, report } of machine.members) {
    if (await repairIfAsked(world, flags, path, report)) repaired.add(index);
  }
  const ofMembers = machine.members.flatMap(({ index, report }) =>
    report.findings.map((finding) => ({ ...finding, stripe: index })),
  );
  const findings = [...machine.findings, ...ofMembers];
  const verdict = verdictOf(findings);
  const sound = verdict === "sound";
  if (isJson) {
    const members = machine.members.map(({ index, path, report }) => ({
      stripe: index,
      path,
      verdict: verdictOf(report.findings),
      repairRequested: repaired.has(index),
      ...report,
    }));
    await printJson(platform, {
      sound,
      verdict,
      repairRequested: repaired.size > 0,
      findings,
      members,
    });
  } else {
    const size = counted(machine.members.length, "member");
    const lines = [`${root}, a machine of ${size}: ${headingOf(findings)}`];
    lines.push(...machine.findings.map(findingLine));
    const members = machine.members.map(({ index, path, report }) =>
      render(`Member ${index} in ${path}`, report, repaired.has(index)),
    );
    await platform.stdout.write(`${lines.join("\n")}\n${members.join("")}`);
  }
  return sound ? EXIT.done : EXIT.failed;
}

const BACKUP_ADVICE = {
  sound: [],
  damaged: [
    "This backup cannot be restored. Use another copy of it, or take a new one.",
    "If only manifest.json is damaged, it can be mended: see docs/reference/backups.md#damaged-backups.",
  ],
  unknown: ["No damage was found. Remove the cause, and verify again."],
} as const;

async function verifyBackupOfNode(
  platform: Platform,
  { files }: DataWorld,
  { directory: path, json }: Flags,
): Promise<ExitCode> {
  const { manifests, findings } = await verifyNodeBackup(files, path);
  const verdict = verdictOf(findings);
  const sound = verdict === "sound";
  if (json === true) await printJson(platform, { sound, verdict, path, findings, manifests });
  else {
    const contents = manifests.map(({ stripe, nodeId, createdAtMs, rows, values }) => {
      const member = stripe === undefined ? "" : `member ${stripe}, `;
      const large = values === undefined ? "" : `, ${counted(values.count, "large value")}`;
      return `  ${member}node ${nodeId}, taken ${isoTime(createdAtMs)}: ${counted(rows, "row")}${large}`;
    });
    const heading = `${path}, a node backup: ${headingOf(findings)}`;
    const lines = [heading, ...contents, ...findings.map(findingLine), ...BACKUP_ADVICE[verdict]];
    await platform.stdout.write(`${lines.join("\n")}\n`);
  }
  return sound ? EXIT.done : EXIT.failed;
}

const LABELS = { damage: "DAMAGE", unchecked: "NOT CHECKED", note: "note" } as const;

function headingOf(findings: DirectoryReport["findings"]): string {
  const damage = findings.filter((finding) => finding.kind === "damage").length;
  const headings = {
    sound: "sound",
    damaged: `${counted(damage, "fault")} found`,
    unknown: "could not be checked",
  };
  return headings[verdictOf(findings)];
}

function findingLine({ kind, where, what, key }: DirectoryReport["findings"][number]): string {
  const whose = key === undefined ? "" : ` (key "${terminalName(key)}")`;
  return `  ${LABELS[kind]}  ${where}: ${what}${whose}`;
}

function render(path: string, report: DirectoryReport, isRepairRequested: boolean): string {
  const { identity, database, findings } = report;
  const verdict = verdictOf(findings);
  const lines = [`${path}: ${headingOf(findings)}`];
  if (identity !== null) {
    const cluster = identity.clusterId === undefined ? "no cluster yet" : identity.clusterId;
    lines.push(`  node ${identity.nodeId}, ${cluster}, boots ${bootsText(identity.boots)}`);
  }
  if (database !== null) {
    const { rows, values, bytes, asideRows, restoredRows, damagedRows, sequence } = database;
    lines.push(
      `  ${counted(rows, "row")} with ${counted(values, "value or tombstone", "values and tombstones")} (${humanBytes(bytes)}), ${asideRows} in the side table, ` +
        `${damagedRows} damaged; newest change ${sequence}`,
      `  gyre.db ${humanBytes(report.databaseBytes)}, log ${humanBytes(report.logBytes)}`,
    );
    const { count, bytes: valueBytes } = report.largeValues;
    if (count > 0) {
      lines.push(`  ${counted(count, "large value")} in values/, ${humanBytes(valueBytes)}`);
    }
    if (restoredRows > 0) {
      lines.push(
        `  ${counted(restoredRows, "restored row")}, set apart until the other owners have been consulted`,
      );
    }
  }
  for (const finding of findings) lines.push(findingLine(finding));
  if (verdict === "unknown")
    lines.push(
      "No damage was found. Leave the files in place, remove the cause, and verify again.",
    );
  if (verdict === "damaged") lines.push(...repairAdvice(report, isRepairRequested));
  return `${lines.join("\n")}\n`;
}

function repairAdvice({ identity }: DirectoryReport, isRequested: boolean): string[] {
  const next = isRequested
    ? "A repair is requested. Start the node: it checks the database, repairs what has lost no row, reads every row, and fetches what is damaged from the other owners. " +
      "Verify again after it has logged scrub-ended, or doubt-ended if it rebuilds."
    : "Nothing was changed. To make the node repair this from the other owners, repeat the command with --repair, and start the node.";
  const limit =
    identity?.onlyCopy === true
      ? "Some rows of this node have no other owner, and no repair brings those back: if keys are listed, put them again. A restore would lose all writes since its backup."
      : "Damage that remains needs your action.";
  return [next, `${limit} See docs/operations/troubleshooting.md#a-damaged-disk.`];
}
