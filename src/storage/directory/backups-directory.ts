/**
 * The directory in which a running node or machine makes its backups. Other nodes may share it, and an operator may be
 * copying a backup into it. So a backup names its maker while it is unfinished, and only that maker removes it.
 */
import { equalBytes, utf8Encode } from "../../core/base/bytes.ts";
import { prepareTarget, UNFINISHED_FILE } from "./backup.ts";
import { DataDirectoryError, failure } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { MANIFEST_FILE } from "./manifest.ts";

const BACKUP_NAME = /^backup-\d+$/;
/** What a backup writes before its manifest. Anything else is the operator's. */
const WRITTEN =
  /^(?:gyre\.db(?:-wal|-shm)?|values|values\.sha256|members|manifest\.json\.new|unfinished)$/;

export interface BackupsParts
  extends Pick<DataDirectoryOptions, "files" | "logger" | "clock" | "path" | "backupDirectory"> {
  /** An id that no other running node or machine has. */
  readonly maker: () => string;
}

export class BackupsDirectory {
  readonly #parts: BackupsParts;
  readonly #path: string;
  /** The latest cleanup or backup. A cleanup beside a backup would remove it. */
  #latest: Promise<unknown> = Promise.resolve();

  constructor(parts: BackupsParts) {
    this.#parts = parts;
    this.#path = parts.backupDirectory ?? `${parts.path}/backups`;
  }

  /** Removes this maker's unfinished backups, and logs any others. Never rejects. */
  removeUnfinished(): Promise<void> {
    return this.#inTurn(() => this.#cleanUp());
  }

  /** Creates a new backup's directory, which `fill` must end with a manifest. @throws DataDirectoryError */
  add<Made>(fill: (target: string) => Promise<Made>): Promise<{ path: string; manifest: Made }> {
    const { files, clock } = this.#parts;
    const path = `${this.#path}/backup-${Math.floor(clock.wallMs())}`;
    return this.#inTurn(async () => {
      await this.#cleanUp();
      await this.#begin(path);
      try {
        const manifest = await fill(path);
        files.remove(`${path}/${UNFINISHED_FILE}`);
        return { path, manifest };
      } catch (error) {
        // A copy that failed verification stays until the next cleanup.
        const isEmpty = files.list(path).every((name) => name === UNFINISHED_FILE);
        if (isEmpty) await files.removeDirectory(path);
        throw error;
      }
    });
  }

  #inTurn<Result>(act: () => Promise<Result>): Promise<Result> {
    const result = this.#latest.then(act, act);
    this.#latest = result;
    return result;
  }

  async #begin(target: string): Promise<void> {
    const { files } = this.#parts;
    const mark = `${target}/${UNFINISHED_FILE}`;
    await prepareTarget(files, target);
    if (files.exists(mark)) {
      throw new DataDirectoryError(`Cannot back up to ${target}: it is in use. Try again.`);
    }
    try {
      await files.writeAsync(mark, this.#mark());
    } catch (error) {
      throw failure(`write ${mark}`, "Free some space, or choose another disk.", error);
    }
  }

  #mark(): Uint8Array {
    return utf8Encode(`${this.#parts.maker()}\n`);
  }

  async #cleanUp(): Promise<void> {
    const { files, logger } = this.#parts;
    const failed = (path: string, error: unknown): void =>
      logger.warn("backups-not-checked", { path, reason: String(error) });
    try {
      // This waits in the background if a network disk hangs. The listing would block the event loop.
      await files.freeSpace(this.#path);
      for (const name of files.list(this.#path)) {
        const backup = `${this.#path}/${name}`;
        if (!BACKUP_NAME.test(name)) continue;
        await this.#removeIfUnfinished(backup).catch((error: unknown) => failed(backup, error));
      }
    } catch (error) {
      failed(this.#path, error);
    }
  }

  async #removeIfUnfinished(path: string): Promise<void> {
    const { files, logger } = this.#parts;
    const names = files.list(path);
    if (names.length === 0 || names.includes(MANIFEST_FILE)) return;
    const mark = files.read(`${path}/${UNFINISHED_FILE}`);
    const isOwn = mark !== undefined && equalBytes(mark, this.#mark());
    if (!isOwn || files.isSymbolicLink(path) || !names.every((name) => WRITTEN.test(name))) {
      logger.warn("backup-unfinished", {
        path,
        advice: "it cannot be restored: delete it, unless another node or a copy is writing it",
      });
      return;
    }
    // The mark goes last, so that the next cleanup can finish an interrupted one.
    for (const name of names) {
      if (name !== UNFINISHED_FILE) await files.removeDirectory(`${path}/${name}`);
    }
    await files.removeDirectory(path);
    logger.warn("unfinished-backup-removed", { path });
  }
}
