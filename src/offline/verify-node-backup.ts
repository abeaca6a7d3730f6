/** Checks the backup of a node or a machine as a restore would. It takes no lock and writes nothing. */
import type { Files } from "../env/files.ts";
import { differenceOf, mismatchesOf } from "../storage/directory/backup-check.ts";
import { IDENTITY_FILES } from "../storage/directory/identity-file.ts";
import { decodeManifest, MANIFEST_FILE, type Manifest } from "../storage/directory/manifest.ts";
import type { Finding } from "../storage/directory/verify-database.ts";
import { decodeMachineManifest, memberBackupPath } from "./machine-manifest.ts";

/** A backup may have 100,000 large values, and may have lost them all. */
const FINDINGS_MAX = 100;

export interface BackupReport {
  /** One for a node, or one for each member of a machine. Those that cannot be read are left out. */
  readonly manifests: readonly (Manifest & { readonly stripe?: number })[];
  /** `where` is a path within the backup. */
  readonly findings: readonly Finding[];
}

/** A node creates these in its directory, so they tell one that has lost its identity from an unfinished backup. */
const FILES_OF_A_START = ["lock", "high-water"];

/** Also true of an unfinished backup, which has no manifest. Only a data directory has an identity. */
export function isNodeBackup(files: Files, path: string): boolean {
  const has = (name: string): boolean => files.exists(`${path}/${name}`);
  if (IDENTITY_FILES.some(has)) return false;
  if (has(MANIFEST_FILE) || files.exists(memberBackupPath(path, 0))) return true;
  return has("gyre.db") && !FILES_OF_A_START.some(has);
}

export async function verifyNodeBackup(files: Files, backup: string): Promise<BackupReport> {
  const read = readManifest(files, backup, decodeMachineManifest);
  if ("finding" in read) return { manifests: [], findings: [read.finding] };
  if (read.manifest === null) return await verifyOne(files, backup);
  const manifests: BackupReport["manifests"][number][] = [];
  const findings: Finding[] = [];
  for (const { stripe, sha256 } of read.manifest.members) {
    const path = memberBackupPath(backup, stripe);
    const report = await verifyOne(files, path, sha256);
    const prefix = `${path.slice(backup.length + 1)}/`;
    manifests.push(...report.manifests.map((manifest) => ({ stripe, ...manifest })));
    findings.push(...report.findings.map((one) => ({ ...one, where: prefix + one.where })));
  }
  return { manifests, findings };
}

/** `manifestSha256` is what a machine's manifest lists for this member. */
async function verifyOne(
  files: Files,
  backup: string,
  manifestSha256?: string,
): Promise<BackupReport> {
  const read = readManifest(files, backup, decodeManifest);
  if ("finding" in read) return { manifests: [], findings: [read.finding] };
  const findings: Finding[] = [];
  try {
    const file = `${backup}/${MANIFEST_FILE}`;
    if (manifestSha256 !== undefined && (await differenceOf(files, file, manifestSha256))) {
      const what = "it was altered, or belongs to another backup";
      findings.push({ kind: "damage", where: MANIFEST_FILE, what });
    }
    for await (const mismatch of mismatchesOf(files, backup, read.manifest)) {
      findings.push({ kind: "damage", ...mismatch });
      if (findings.length < FINDINGS_MAX) continue;
      findings.push({ kind: "note", where: ".", what: "the remaining files were not checked" });
      break;
    }
  } catch (error) {
    findings.push({ kind: "unchecked", where: ".", what: `a read failed: ${messageOf(error)}` });
  }
  return { manifests: [read.manifest], findings };
}

function readManifest<T>(
  files: Files,
  backup: string,
  decode: (bytes: Uint8Array) => T,
): { readonly manifest: T } | { readonly finding: Finding } {
  const found = (kind: Finding["kind"], what: string) => ({
    finding: { kind, where: MANIFEST_FILE, what },
  });
  let bytes: Uint8Array | undefined;
  try {
    bytes = files.read(`${backup}/${MANIFEST_FILE}`);
  } catch (error) {
    return found("unchecked", `a read failed: ${messageOf(error)}`);
  }
  if (bytes === undefined) return found("damage", "it is missing, so the backup is incomplete");
  try {
    return { manifest: decode(bytes) };
  } catch (error) {
    return found("damage", messageOf(error));
  }
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
