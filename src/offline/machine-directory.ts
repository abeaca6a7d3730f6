/**
 * The data directory of a machine that runs with `--cores`. It is also the directory of member 0, and member i has
 * `members/i` in it. `machine.json` records what must stay the same from one start to the next:
 *
 *     {"version":1,"label":"m-5f0c9a1e","cores":4,"all":4,"leaving":[4,5]}
 *
 * `all` and `leaving` may be absent. Which members exist is told by their directories, and not by this file.
 */
import * as z from "zod";
import { CORES_MAX } from "../config/config-cores.ts";
import { ConfigError } from "../config/config-error.ts";
import { memberDirectory } from "../config/config-members.ts";
import { utf8Encode } from "../core/base/bytes.ts";
import { counted } from "../core/base/counted.ts";
import { MACHINE_NAME } from "../core/base/ids.ts";
import { shellWord } from "../core/text/shell-word.ts";
import type { Files } from "../env/files.ts";
import { DataDirectoryError } from "../storage/directory/data-directory-error.ts";
import { IDENTITY_FILES } from "../storage/directory/identity-file.ts";
import { MANIFEST_FILE } from "../storage/directory/manifest.ts";

export const MACHINE_FILE = "machine.json";

/** The file's content while the members are being restored. */
const RESTORING = '{"isRestoring":true}\n';

/** Each pair is in a cluster backup, an unfinished one, or a repository. One name alone may be another program's. */
const OF_CLUSTER_BACKUPS = [
  ["cluster.json", "records"],
  ["unfinished.json", "records"],
  ["repository.json", "points"],
] as const;

export interface MachineRecord {
  /** Used unless `--machine` is given. */
  readonly label: string;
  /** The N of the last `--cores N` that the cluster accepted. 0 before the first. */
  readonly cores: number;
  /** What `--cores all` was resolved to. Absent unless the last start used `all`. */
  readonly all?: number | undefined;
  /** The members that were told to leave. Their directories are deleted once they have drained and are removed. */
  readonly leaving?: readonly number[] | undefined;
}

export interface MemberDirectory {
  readonly index: number;
  readonly path: string;
}

const count = z.number().int().min(0).max(CORES_MAX);
const RECORD = z.object({
  version: z.literal(1),
  label: z.string().regex(MACHINE_NAME),
  cores: count,
  all: count.min(1).optional(),
  leaving: z.array(count.min(1)).optional(),
});

export function encodeMachine(record: MachineRecord): string {
  return `${JSON.stringify({ version: 1, ...record })}\n`;
}

/** Until the next `writeMachine`, the directory is refused. */
export function markRestoring(files: Pick<Files, "write">, root: string): void {
  files.write(`${root}/${MACHINE_FILE}`, utf8Encode(RESTORING));
}

function refuseIfRestoring(path: string, text: string): void {
  if (text === RESTORING) {
    throw new Error(
      `Cannot use ${path}: \`gyre restore\` has not finished here. Unless it still runs, empty the directory, and restore again`,
    );
  }
}

/** `path` is for the message. @throws Error with advice for the operator. */
export function decodeMachine(path: string, text: string): MachineRecord {
  refuseIfRestoring(path, text);
  try {
    const { version: _, ...record } = RECORD.parse(JSON.parse(text));
    return record;
  } catch (cause) {
    throw new Error(
      `Cannot parse ${path}: it is damaged, or of a newer version of Gyre. If it is damaged, delete it, and start ` +
        "with --cores N and the --machine that `gyre status` shows for these members",
      { cause },
    );
  }
}

/** Null if the directory has never run with `--cores`. @throws Error if the file is unreadable or damaged. */
export function readMachine(files: Pick<Files, "read">, root: string): MachineRecord | null {
  const path = `${root}/${MACHINE_FILE}`;
  const bytes = files.read(path);
  return bytes === undefined ? null : decodeMachine(path, new TextDecoder().decode(bytes));
}

/** Atomic and durable. */
export function writeMachine(
  files: Pick<Files, "write">,
  root: string,
  record: MachineRecord,
): void {
  files.write(`${root}/${MACHINE_FILE}`, utf8Encode(encodeMachine(record)));
}

/**
 * The members' directories, in the order of their indexes, which may have gaps. Member 0 is always first, so a single
 * node's directory has one entry. The others are listed once they hold a node.
 */
export function memberDirectories(
  files: Pick<Files, "list" | "exists">,
  root: string,
): MemberDirectory[] {
  const others = files
    .list(`${root}/members`)
    .filter((name) => /^[1-9]\d*$/.test(name) && Number(name) < CORES_MAX)
    .map((name) => ({ index: Number(name), path: memberDirectory(root, Number(name)) }))
    .filter(({ path }) => holdsNode(files, path))
    .toSorted((a, b) => a.index - b.index);
  return [{ index: 0, path: root }, ...others];
}

/** Whether a node has started in this directory, or was restored to it. */
export function holdsNode(files: Pick<Files, "exists">, path: string): boolean {
  return [...IDENTITY_FILES, "gyre.db"].some((name) => files.exists(`${path}/${name}`));
}

/** A single node would run member 0 alone, and leave the others' data unserved. @throws ConfigError */
export function refuseSeveralMembers(
  files: Pick<Files, "list" | "exists" | "read">,
  root: string,
): void {
  const path = `${root}/${MACHINE_FILE}`;
  if (files.exists(path)) refuseIfRestoring(path, new TextDecoder().decode(files.read(path)));
  const members = memberDirectories(files, root);
  if (members.length === 1) return;
  const cores = (members.at(-1)?.index ?? 0) + 1;
  throw new ConfigError(
    `Cannot start without --cores: ${root} holds ${counted(members.length, "member")}. Start with --cores ${cores}. To go back ` +
      `to one process, start with --cores 1, wait until the others have drained and ${root}/members is empty, and ` +
      "then drop the option",
  );
}

/**
 * A node or a machine would start empty beside a backup that was copied instead of restored. This only reads, so the
 * copy can still be restored. @throws DataDirectoryError
 */
export function refuseCopiedBackup(files: Pick<Files, "exists">, path: string): void {
  const has = (name: string): boolean => files.exists(`${path}/${name}`);
  const refusal = (text: string) =>
    new DataDirectoryError(`Cannot open data directory ${path}: ${text}`);
  const restore = `Move its files elsewhere and run \`gyre restore BACKUP --data ${shellWord(path)}\``;
  const isStarted = IDENTITY_FILES.some(has);
  // In a data directory, member 0 has no directory of its own.
  const first = `${path}/members/0`;
  if (files.exists(`${first}/gyre.db`)) {
    if (!isStarted) throw refusal(`it holds a copy of a machine's backup. ${restore}.`);
    throw refusal(
      `${first} is part of a machine's backup, which was copied here and is not served. ${restore}; ` +
        `to go on without that backup, move ${first} elsewhere.`,
    );
  }
  if (!isStarted && has(MANIFEST_FILE) && has("gyre.db")) {
    throw refusal(`it holds a copy of a node's backup. ${restore}.`);
  }
  if (!holdsNode(files, path) && OF_CLUSTER_BACKUPS.some((names) => names.every(has))) {
    throw refusal(
      "it holds a cluster backup. Start the cluster on empty directories, and load the backup with " +
        `\`gyre restore ${shellWord(path)} --url URL\`.`,
    );
  }
}
