import { isClusterBackup } from "../../backup/cluster/backup-files.ts";
import { openBackup } from "../../backup/cluster/verify-backup.ts";
import { isRepository } from "../../backup/points/choose-point.ts";
import { isS3 } from "../../backup/repository/s3-address.ts";
import { restoreCluster, restoreOnlyTokens } from "../../backup/restore/restore-cluster.ts";
import { openPoint } from "../../backup/restore/restore-point.ts";
import { counted } from "../../core/base/counted.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import { type Restored, type RestoredAccess, restoreData } from "../../offline/data-tools.ts";
import { readMachineBackup, restoreMachine } from "../../offline/machine-tools.ts";
import { grantedNamespaces } from "../../offline/restored-access.ts";
import { CliError, EXIT, type ExitCode, usageError } from "../../program/platform/errors.ts";
import { checkDestination, checkPath } from "../../program/platform/paths.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { isoTime, printJson, terminalName } from "../../program/text/output.ts";
import { booleanFlag, refuseFlags, valueFlag } from "../kit/arguments.ts";
import { type Command, makeCommand } from "../kit/command.ts";
import { JSON_ARG, SERVER_ARGS } from "../kit/flags.ts";
import { PARTIAL_PREFIX_ARG, refusePartialPrefix } from "../kit/partial-prefix.ts";
import { CHOICE_ARGS, refuseChoice, SESSION_ARGS } from "./backup-flags.ts";
import { holdingsNote, isOfMachine } from "./holdings-note.ts";
import { summarize, summarizeTokens } from "./restore-summary.ts";
import { nodeTransactionsNote } from "./transactions-note.ts";
import {
  refuseBackupsDirectory,
  refuseDataDirectory,
  refuseDenied,
  refuseFile,
} from "./wrong-path.ts";

/** How the system and SQLite report a full disk, a quota, or a limit on the size of files. */
const NO_SPACE = /\b(?:ENOSPC|EDQUOT|EFBIG)\b|disk is full/;

const CLUSTER_ARGS = {
  ...SERVER_ARGS,
  "timeout-ms": valueFlag("MS", "Timeout per request (default: 120000)"),
  namespace: {
    type: "string",
    alias: "n",
    valueHint: "NAME",
    description: "Restore only this namespace",
  },
  prefix: {
    ...valueFlag("TEXT", "With --namespace: restore only the keys with this prefix"),
    ifEmpty: "For the whole namespace, leave the flag out",
  },
  ...PARTIAL_PREFIX_ARG,
  "only-missing": booleanFlag(
    "With --namespace: keep the keys that have a value, and restore the others",
  ),
  into: valueFlag("NAME", "With --namespace: its name in the cluster"),
  "map-policy": valueFlag(
    "OLD:NEW",
    "Give namespaces another placement policy, as in 'eu=2,us=1:default n=5:n=3'",
  ),
  "serve-meanwhile": booleanFlag(
    "Do not close the namespaces to clients, who then miss keys and may get used numbers again",
  ),
  "with-tokens": booleanFlag("Also restore the access tokens, after which every request needs one"),
  "reinstate-grants": booleanFlag(
    "Reinstate the tokens' grants that ended when the backup's namespaces were deleted in this cluster",
  ),
  "only-tokens": booleanFlag(
    "Restore only the access tokens, also into a cluster with keys. Those that it has revoked stay revoked",
  ),
  "grants-by-name": booleanFlag(
    "With --only-tokens: also restore tokens for namespaces that this cluster did not restore from the backup's",
  ),
  "insecure-allow-anonymous": booleanFlag(
    "Restore keys that were behind access tokens into a cluster that serves requests without one",
  ),
  yes: booleanFlag("Has no effect"),
  resume: valueFlag(
    "FILE",
    "The journal that lets a restore resume (default: in the backup; for a repository, here)",
  ),
  ...SESSION_ARGS,
} as const;

/** The flags that choose or resume a restore of keys. */
const KEY_FLAGS = [
  "namespace",
  "prefix",
  "only-missing",
  "into",
  "map-policy",
  "serve-meanwhile",
  "with-tokens",
  "reinstate-grants",
  "resume",
];

export function restoreCommand(platform: Platform): Command {
  return makeCommand({
    name: "restore",
    description:
      "Restore a cluster backup into a running cluster, or a node's backup into a data directory",
    hiddenFlags: ["yes"],
    examples: [
      "gyre restore /mnt/backups/monday --namespace default --into monday",
      "gyre restore s3://backups/gyre --at 2026-03-01T09:00Z --identity-file key.txt",
      "gyre restore s3://backups/gyre --namespace shop --prefix user:42: --only-missing",
    ],
    args: {
      backup: {
        type: "positional",
        required: true,
        description: "a directory, or s3://BUCKET/PREFIX",
      },
      ...CLUSTER_ARGS,
      ...CHOICE_ARGS,
      data: valueFlag(
        "DIR",
        "For a node's backup: the data directory to create; it must be new or empty",
      ),
      "whole-cluster": booleanFlag(
        "Treat the backup's layout as the newest. Only when restoring every node, never while one runs on its own data",
      ),
      "new-cluster": {
        type: "string",
        valueHint: "NAME",
        ifEmpty: "Give any word, as in --new-cluster drill",
        description:
          "For a drill beside the running cluster: restore into a separate cluster, which the original one rejects. " +
          "With --whole-cluster, nodes restored under the same NAME form one cluster",
      },
      ...JSON_ARG,
    },
    run: async (args) => {
      refusePartialPrefix(args);
      if (!isS3(args.backup)) await checkPath(platform, "BACKUP", args.backup);
      const hasPoints = await isRepository(platform, args.backup);
      if (!hasPoints) refuseChoice(args, args.backup);
      if (hasPoints || (await isClusterBackup(platform, args.backup))) {
        const why =
          "is for a node's backup. This is a cluster backup: start a cluster, and name it with --url";
        refuseFlags(args, ["data", "whole-cluster", "new-cluster"], why);
        if (args.resume !== undefined) await checkPath(platform, "--resume", args.resume);
        const open = (isStopped: () => boolean) =>
          hasPoints
            ? openPoint(platform, args.backup, args, isStopped)
            : openBackup(platform, args.backup);
        if (args["only-tokens"] === true) {
          refuseFlags(args, KEY_FLAGS, "does not go with --only-tokens, which restores no keys");
          const restored = await restoreOnlyTokens(platform, open, args, grantedNamespaces);
          await summarizeTokens(platform, args, restored);
          return restored.withheld.tokens.length === 0 ? EXIT.done : EXIT.failed;
        }
        refuseFlags(args, ["grants-by-name"], "needs --only-tokens");
        const { backup, restored } = await restoreCluster(platform, open, args);
        await summarize(platform, backup, args, restored);
        return restored.checked.notRestored.size === 0 ? EXIT.done : EXIT.failed;
      }
      await refuseWrongPath(platform, args);
      refuseFlags(
        args,
        Object.keys(CLUSTER_ARGS),
        `needs a backup made with --cluster, and ${args.backup} is none`,
      );
      return await restoreNode(platform, args);
    },
  });
}

interface NodeFlags {
  readonly backup: string;
  readonly data: string | undefined;
  readonly "whole-cluster": boolean | undefined;
  readonly "new-cluster": string | undefined;
  readonly json: boolean | undefined;
}

/** Comes before the checks of the flags, whose advice assumes that the path is a node's backup. */
async function refuseWrongPath(platform: Platform, { backup, data }: NodeFlags): Promise<void> {
  const exitCode = data === undefined ? EXIT.usage : EXIT.failed;
  await refuseDenied(platform, backup, exitCode);
  await refuseFile(platform, backup, exitCode);
  await refuseDataDirectory(platform, backup, exitCode);
  await refuseBackupsDirectory(platform, backup, exitCode);
  // With --data, the restore itself reports this.
  if (data === undefined && (await platform.files.sizeBytes(backup)) === undefined)
    throw usageError(`Cannot restore ${backup}: there is no such directory`);
}

async function restoreNode(platform: Platform, args: NodeFlags): Promise<ExitCode> {
  if (args.data === undefined) {
    throw usageError("Missing --data: the data directory to create from a node's backup");
  }
  await checkPath(platform, "--data", args.data);
  checkDestination(platform, args.data);
  const wholeCluster = args["whole-cluster"] === true;
  const { backup, data, "new-cluster": newCluster } = args;
  const world = await platform.openDataWorld(data);
  const request = { backup, data, wholeCluster, newCluster };
  const ofMachine = readMachineBackup(world, backup);
  const restoring: Promise<Restored> =
    ofMachine === null ? restoreData(world, request) : restoreMachine(world, request, ofMachine);
  const manifest = await restoring.catch((cause: Error) => {
    if (!NO_SPACE.test(cause.message)) throw cause;
    throw new CliError(
      `Cannot restore into ${data}: ${cause.message}. Free space there, or choose another disk with --data`,
      { cause },
    );
  });
  platform.ignoreInGit(data);
  const ofTransactions = nodeTransactionsNote(manifest.namespacesWithTransactions, request);
  if (args.json === true) {
    await platform.stderr.write(ofTransactions);
    await printJson(platform, { path: data, ...manifest });
    return EXIT.done;
  }
  const madeAt = isoTime(manifest.createdAtMs);
  const what = isOfMachine(manifest) ? `machine ${manifest.machine}` : `node ${manifest.nodeId}`;
  await platform.stdout.write(
    `${data}: ${what} as of ${madeAt}, ${counted(manifest.rows, "row")}\n` +
      repairNote(manifest) +
      holdingsNote(manifest) +
      ofTransactions +
      nextStep(wholeCluster, newCluster) +
      (ofMachine === null ? "" : `It needs --cores ${ofMachine.machine.cores}, as before.\n`) +
      (platform.isRootsOwn(data) ? rootNote(data) : "") +
      accessNote(manifest.access),
  );
  return EXIT.done;
}

function rootNote(data: string): string {
  const chown = `chown -R USER: ${shellWord(data.startsWith("-") ? `./${data}` : data)}`;
  return `Its files belong to root. Unless the node runs as root or as the service of \`gyre setup\`, give them to its user first: ${chown}\n`;
}

function repairNote({ repaired }: Restored): string {
  if (repaired === undefined) return "";
  return `The backup was damaged (${repaired}), and the restore has repaired that: no row is lost. Check the disks that it came from.\n`;
}

/** A token revoked after the backup is valid again until the node learns of the revocation. */
function accessNote({ isOpen, validTokens }: RestoredAccess): string {
  if (isOpen) {
    return "Unless another node knows access tokens, requests need none: a node on loopback lets every local program read and write everything.\n";
  }
  if (validTokens.length === 0) return "The backup has no valid access token.\n";
  const names = validTokens.map(({ id, name }) => `gyre_${id}_... ${terminalName(name)}`.trimEnd());
  return `Access tokens that are valid in this backup, even if revoked since: ${names.join(", ")}\n`;
}

function nextStep(wholeCluster: boolean, newCluster: string | undefined): string {
  const others = "like all the others: it has forgotten their addresses";
  if (newCluster !== undefined) {
    const start = wholeCluster
      ? `with --join naming the others that are restored for ${newCluster}`
      : "without --join or --founders";
    return (
      `It has a new id in the new cluster ${newCluster}. Start it ${start}, on addresses that no other node uses; ` +
      "the original cluster can keep running.\n"
    );
  }
  return (
    `Start it ${wholeCluster ? `with --join, ${others}` : "as before with this directory, but never while the original node still runs"}. ` +
    "If a row has other owners, the node checks it with them before serving it.\n"
  );
}
