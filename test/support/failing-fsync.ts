/** Makes fsyncs of `node:fs/promises` fail as on Linux: one call gets the error, and later ones succeed. */
import { type FileHandle, open } from "node:fs/promises";
import { constants, tmpdir } from "node:os";

type Target = "file" | "directory";
type Syncs = Pick<FileHandle, "sync" | "datasync">;

export function diskError(code: "EIO" | "ENOSPC" | "EINVAL" = "EIO"): Error {
  return Object.assign(new Error(`${code}: injected, fsync`), {
    code,
    errno: -constants.errno[code],
  });
}

export interface FailingFsync {
  /** What each fsync so far was of. */
  readonly calls: readonly Target[];
  failNext(target: Target, error?: Error): void;
  /** Must be called, because the whole process is affected. */
  restore(): void;
}

export async function failingFsync(): Promise<FailingFsync> {
  const sample = await open(tmpdir(), "r");
  await sample.close();
  const prototype = Object.getPrototypeOf(sample) as Syncs;
  const real: Syncs = { sync: prototype.sync, datasync: prototype.datasync };
  const calls: Target[] = [];
  const due = new Map<Target, Error>();
  for (const name of ["sync", "datasync"] as const) {
    prototype[name] = async function (this: FileHandle): Promise<void> {
      const target = (await this.stat()).isDirectory() ? "directory" : "file";
      calls.push(target);
      const error = due.get(target);
      due.delete(target);
      if (error !== undefined) throw error;
      await real[name].call(this);
    };
  }
  return {
    calls,
    failNext: (target, error = diskError()) => void due.set(target, error),
    restore: () => void Object.assign(prototype, real),
  };
}
