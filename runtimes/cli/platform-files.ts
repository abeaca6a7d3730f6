/** File access for the CLI, through node:fs on all runtimes. Errors name the path and the reason. */
import { createHash, randomUUID } from "node:crypto";
// Not by name: an old Node, which lacks `openAsBlob`, would fail here before it can be told which version is needed.
import * as fs from "node:fs";
import { open, readdir, readFile, rename, rm, rmdir, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { promisify } from "node:util";
import { fileText } from "../../src/config/file-text.ts";
import type { CliFiles, FileWriter, Sha256 } from "../../src/program/platform/platform.ts";
import { destinationFault } from "../system/destination-fault.ts";
import { FileSyncs } from "../system/file-syncs.ts";
import { makeDirectoryAsync, syncDirectoryIfPossible } from "../system/make-directory.ts";
import { unlessMissing } from "../system/unless-missing.ts";

const READ_CHUNK_BYTES = 256 * 1024;

export const cliFiles: CliFiles = {
  readText: async (path) => {
    const bytes = await readBytes(path);
    return bytes && fileText(path, bytes);
  },
  readLossyText: async (path) => {
    const bytes = await readBytes(path);
    return bytes && new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
  },
  readBytes,
  writeText: replaceFile,
  writeBytes: replaceFile,
  list: (path) =>
    named("list", path, async () => {
      const entries = (await unlessMissing(readdir(path, { withFileTypes: true }))) ?? [];
      return entries
        .map((entry) => ({ name: entry.name, isFolder: entry.isDirectory() }))
        .sort((a, b) => (a.name < b.name ? -1 : 1));
    }),
  openRead: (path) => named("read", path, () => openRead(path)),
  openBlob: (path) => named("read", path, () => fs.openAsBlob(path)),
  openWrite: (path, keepBytes, options) =>
    named("write", path, () => openWrite(path, keepBytes, options?.secret === true)),
  sizeBytes: (path) => named("access", path, async () => (await unlessMissing(stat(path)))?.size),
  makeDirectory: (path) => named("create the directory", path, () => makeDirectoryAsync(path)),
  destinationFault,
  remove: (path) => named("remove", path, () => rm(path, { force: true })),
  removeEmptyDirectory: (path) =>
    named("remove", path, async () => {
      if ((await unlessMissing(readdir(path)))?.length === 0) await unlessMissing(rmdir(path));
    }),
};

function readBytes(path: string): Promise<Uint8Array | undefined> {
  return named("read", path, async () => {
    const buffer = await unlessMissing(readFile(path));
    return buffer && new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.length);
  });
}

function replaceFile(
  path: string,
  data: string | Uint8Array,
  options?: { readonly secret?: boolean },
): Promise<void> {
  return named("write", path, async () => {
    const isNew = (await unlessMissing(stat(path))) === undefined;
    const temporary = `${path}.${randomUUID()}.tmp`;
    const file = await open(temporary, "wx", options?.secret === true ? 0o600 : 0o644);
    try {
      try {
        await file.writeFile(data);
        await file.sync();
      } finally {
        await file.close();
      }
      await rename(temporary, path);
    } catch (error) {
      await rm(temporary, { force: true });
      throw error;
    }
    try {
      await syncDirectoryIfPossible(dirname(path));
    } catch (error) {
      // A later run would build on the file, such as a manifest, although its name may never reach the disk.
      if (isNew) await rm(path, { force: true });
      throw error;
    }
  });
}

export function createSha256(): Sha256 {
  const hash = createHash("sha256");
  return {
    update: (bytes) => {
      hash.update(bytes);
    },
    hex: () => hash.copy().digest("hex"),
  };
}

/**
 * Streams a redirected stdin from its current offset, as `{ read header; gyre import -; } < FILE` needs. Bun's
 * process.stdin would start at the beginning of the file.
 */
export function streamOfDescriptor(descriptor: number): ReadableStream<Uint8Array> {
  const readSome = promisify(fs.read);
  return new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      const chunk = new Uint8Array(READ_CHUNK_BYTES);
      const { bytesRead } = await readSome(descriptor, chunk, 0, chunk.length, null);
      if (bytesRead > 0) controller.enqueue(chunk.subarray(0, bytesRead));
      else controller.close();
    },
  });
}

async function openRead(
  path: string,
): Promise<{ sizeBytes: number; stream: ReadableStream<Uint8Array> }> {
  const file = await open(path, "r");
  const information = await file.stat();
  if (information.isDirectory()) {
    await file.close();
    throw new Error("it is a directory");
  }
  const stream = new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      const chunk = new Uint8Array(READ_CHUNK_BYTES);
      const { bytesRead } = await file.read(chunk, 0, chunk.length, null);
      if (bytesRead > 0) controller.enqueue(chunk.subarray(0, bytesRead));
      else {
        controller.close();
        await file.close();
      }
    },
    cancel: () => file.close(),
  });
  return { sizeBytes: information.size, stream };
}

async function openWrite(path: string, keepBytes: number, isSecret: boolean): Promise<FileWriter> {
  const file = await open(path, keepBytes === 0 ? "w" : "r+", isSecret ? 0o600 : 0o666);
  await file.truncate(keepBytes);
  let position = keepBytes;
  let isNameDurable = false;
  const syncs = new FileSyncs(async () => {
    await file.sync();
    if (!isNameDurable) await syncDirectoryIfPossible(dirname(path));
    isNameDurable = true;
  });
  return {
    write: (data) =>
      named("write", path, async () => {
        const bytes = typeof data === "string" ? new TextEncoder().encode(data) : data;
        let written = 0;
        while (written < bytes.length) {
          const { bytesWritten } = await file.write(
            bytes,
            written,
            bytes.length - written,
            position,
          );
          written += bytesWritten;
          position += bytesWritten;
        }
      }),
    sync: () => named("write", path, () => syncs.next()),
    close: () => file.close(),
  };
}

/** Rethrows an error as `Cannot ACT PATH: REASON`. */
export async function named<T>(act: string, path: string, run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    throw new Error(`Cannot ${act} ${path}: ${reasonOf(error)}`, { cause: error });
  }
}

/** Strips the code and the path from messages like `ENOENT: no such file or directory, open 'a.json'`. */
function reasonOf(error: unknown): string {
  const message = error instanceof Error ? error.message : String(error);
  return /^E[A-Z]+: (.+?), [a-z]+( '.*)?$/s.exec(message)?.[1] ?? message;
}
