/**
 * An intact database of another node than the identity files name. Either of the two may be in the wrong place, so
 * only the operator can decide. The marker `NAME.adopt` makes the directory that database's node.
 */
import { shellWord } from "../../core/text/shell-word.ts";
import { attempt, DataDirectoryError } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { ownerOf } from "./diagnosis.ts";
import type { IdentityFile } from "./identity-file.ts";
import { NextStart } from "./next-start.ts";
import { VALUES_DIRECTORY } from "./values-directory.ts";

type Parts = Parameters<typeof ownerOf>[0];

const DATABASE = "gyre.db";
const SET_ASIDE = /^gyre\.db\.damaged-\d+$/;
const MARKER = /^gyre\.db(?:\.damaged-\d+)?\.adopt(?:ing)?$/;
/** The files of the database in use, each with its suffix when the database is set aside. */
const COMPANIONS = [
  [DATABASE, ""],
  [`${DATABASE}-wal`, "-wal"],
  [`${DATABASE}-shm`, "-shm"],
  [VALUES_DIRECTORY, `-${VALUES_DIRECTORY}`],
  ["high-water", "-high-water"],
] as const;

/** Call before anything changes the database. @throws DataDirectoryError if it is another node's, and not adopted. */
export function settleOwner(options: DataDirectoryOptions, identityFile: IdentityFile): void {
  const { path, files, logger } = options;
  const [marker, second] = files.list(path).filter((name) => MARKER.test(name));
  if (second !== undefined) {
    throw new DataDirectoryError(
      `Cannot adopt two databases in ${path}. Remove ${marker} or ${second}.`,
    );
  }
  if (marker !== undefined) adopt(options, identityFile, marker);
  const { nodeId } = identityFile.identity;
  const owner = ownerOf(options, DATABASE);
  if (owner !== null && owner !== nodeId) throw foreignError(path, owner, nodeId);
  for (const name of files.list(path)) {
    const advice = setAsideAdvice(options, name, nodeId);
    // No refusal: this node may have replaced that one since, and serve.
    if (advice !== null)
      logger.error("database-of-another-node", { file: `${path}/${name}`, advice });
  }
}

export function foreignError(path: string, owner: string, nodeId: string): DataDirectoryError {
  return new DataDirectoryError(
    `Cannot open database ${path}/${DATABASE}: it belongs to another node (${owner.slice(0, 8)}) than identity.json names ` +
      `(${nodeId.slice(0, 8)}). Do not delete it. ${adoptAdvice(path, DATABASE, owner)}. ` +
      "If the database was copied here by mistake, move gyre.db, gyre.db-wal and values elsewhere.",
  );
}

/** Null unless `name` is another node's database, which releases up to 0.4.0 set aside as damaged. */
export function setAsideAdvice(parts: Parts, name: string, nodeId: string): string | null {
  const owner = SET_ASIDE.test(name) ? ownerOf(parts, name) : null;
  if (owner === null || owner === nodeId) return null;
  return (
    "it was set aside because it belongs to another node, and may hold the only copy of its data. " +
    `${adoptAdvice(parts.path, name, owner)}. Otherwise move ${name} and ${name}-* elsewhere`
  );
}

function adoptAdvice(path: string, name: string, owner: string): string {
  return (
    `If this is the disk of node ${owner.slice(0, 8)}, which runs nowhere else and was not replaced, ` +
    `run \`touch ${shellWord(`${path}/${name}.adopt`)}\` and restart: the node takes that identity again`
  );
}

/** Each step can be repeated, and renaming the marker ends it, so the next start completes an interrupted adoption. */
function adopt(options: DataDirectoryOptions, identityFile: IdentityFile, marker: string): void {
  const { path, files, logger } = options;
  const { nodeId: was, boots } = identityFile.identity;
  const name = marker.slice(0, marker.lastIndexOf("."));
  const move = (from: string, to: string): void =>
    attempt(`move ${path}/${from}`, "Make the directory writable.", () => {
      if (files.exists(`${path}/${from}`)) files.rename(`${path}/${from}`, `${path}/${to}`);
    });
  const refusal = (file: string): DataDirectoryError =>
    new DataDirectoryError(
      `Cannot adopt ${path}/${file}: it is not a readable database of another node. ` +
        `Free some space if the disk is full; otherwise remove ${file}.adopt.`,
    );
  if (name !== DATABASE && marker.endsWith(".adopt")) {
    if ((ownerOf(options, name) ?? was) === was) throw refusal(name);
    const replaced = `${DATABASE}.replaced-${was.slice(0, 8)}-${boots}`;
    for (const [file, suffix] of COMPANIONS) move(file, replaced + suffix);
    new NextStart(options).forget();
    move(marker, `${name}.adopting`);
  }
  if (name !== DATABASE) for (const [file, suffix] of COMPANIONS) move(name + suffix, file);
  move(`${name}.adopting`, `${DATABASE}.adopt`);
  const nodeId = ownerOf(options, DATABASE);
  if (nodeId === null) throw refusal(DATABASE);
  if (nodeId !== was) {
    // The database knows its cluster and its starts. A higher count would hide from peers that it is an old copy.
    // It counts as the only copy until the node has read its layout.
    identityFile.save({
      nodeId,
      clusterId: undefined,
      boots: 1,
      database: "ready",
      onlyCopy: true,
      databaseBirth: undefined,
    });
    logger.warn("database-adopted", { file: `${path}/${name}`, node: nodeId, was });
  }
  files.remove(`${path}/${DATABASE}.adopt`);
}
