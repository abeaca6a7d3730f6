/** Deletes the directories of members that have drained. */
import { rm } from "node:fs/promises";
import { memberDirectory } from "../../src/config/config-members.ts";
import type { Files } from "../../src/env/files.ts";
import type { Logger } from "../../src/env/logger.ts";

/** A directory with this suffix is being deleted. */
const DISCARDED = ".drained";
/**
 * The files that outlast a drained member's directory, and the folder that each moves to. Draining empties only the
 * database in use, so a damaged one may hold the only copy of a write. It stays out of `backups`, which operators
 * delete on a full disk.
 */
const KEPT = [
  { names: /^backups$/, place: "backups" },
  { names: /^gyre\.db\.(?:damaged|replaced)-/, place: "drained" },
] as const;

/** After a crash the member's database is either whole or gone. */
export async function discardMember(
  files: Files,
  root: string,
  index: number,
  logger: Logger,
): Promise<void> {
  const path = memberDirectory(root, index);
  for (const { names, place } of KEPT) {
    const kept = files.list(path).filter((name) => names.test(name));
    if (kept.length === 0) continue;
    const to = `${root}/${place}/member-${index}-${Date.now()}`;
    files.makeDirectory(to);
    for (const name of kept) files.rename(`${path}/${name}`, `${to}/${name}`);
    logger.warn("member-files-kept", { memberIndex: index, to });
  }
  await rm(path + DISCARDED, { recursive: true, force: true });
  files.rename(path, path + DISCARDED);
  await rm(path + DISCARDED, { recursive: true, force: true });
}

/** In the background, because a large directory takes long. */
export function finishDiscards(files: Files, root: string, logger: Logger): void {
  for (const name of files.list(`${root}/members`)) {
    if (name !== `${Number.parseInt(name, 10)}${DISCARDED}`) continue;
    const data = `${root}/members/${name}`;
    files
      .removeDirectory(data)
      .catch((error) => logger.error("member-not-deleted", { data, error: String(error) }));
  }
}
