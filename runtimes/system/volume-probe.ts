/** Examines the volume of a data directory on the thread pool, so that one that hangs does not block the event loop. */
import { constants } from "node:fs";
import { open, stat } from "node:fs/promises";
import { join } from "node:path";
import type { DiskSpace } from "../../src/env/disk.ts";
import { DiskFaultError } from "../../src/env/files.ts";
import { spareThreads } from "../../src/env/spare-threads.ts";
import { nameDiskFault } from "./disk-fault.ts";
import { fetchFreeSpace, freeSpaceAt } from "./disk-size.ts";

/** A multiple of every usual sector size. */
const BLOCK_BYTES = 4_096;

let aligned: Uint8Array | undefined;

/** O_DIRECT needs an aligned buffer, and only the memory of WebAssembly is sure to begin at a page. */
function alignedBuffer(): Uint8Array {
  aligned ??= new Uint8Array(new WebAssembly.Memory({ initial: 1, maximum: 1 }).buffer);
  return aligned;
}

export class VolumeProbe {
  readonly #directory: string;
  readonly #files: readonly string[];
  #space: DiskSpace | undefined;

  /** REQUIRES: this process locks none of `files`, since closing one would drop its lock. */
  constructor(directory: string, files: readonly string[]) {
    this.#directory = directory;
    this.#files = files;
  }

  /** As of the last `examine`. */
  readonly space = (): DiskSpace => this.#space ?? freeSpaceAt(this.#directory);

  /** Asks the file system, which may respond from memory. @throws DiskFaultError */
  examine(): Promise<void> {
    return spareThreads.take(async () => {
      const fault = await faultOf(stat(this.#directory));
      if (fault !== null) throw fault;
      this.#space = await fetchFreeSpace(this.#directory);
    });
  }

  /** Asks the device. @throws DiskFaultError only if all files fail, so that one bad sector is no dead volume. */
  read(): Promise<void> {
    return spareThreads.take(async () => {
      let fault: DiskFaultError | null = null;
      for (const name of this.#files) {
        fault = await faultOf(this.#readBlock(join(this.#directory, name)));
        if (fault === null) return;
      }
      if (fault !== null) throw fault;
    });
  }

  /** Bypasses the page cache where the system and the file system can. */
  async #readBlock(path: string): Promise<void> {
    const read = async (flags: number): Promise<void> => {
      const file = await open(path, flags);
      try {
        await file.read(alignedBuffer(), 0, BLOCK_BYTES, 0);
      } finally {
        await file.close();
      }
    };
    const fault = await read(constants.O_RDONLY | (constants.O_DIRECT ?? 0)).catch(nameDiskFault);
    if (fault instanceof DiskFaultError) throw fault;
    if (fault !== undefined) await read(constants.O_RDONLY);
  }
}

/** Other errors, such as a missing file or a lack of descriptors, say nothing about the volume. */
async function faultOf(access: Promise<unknown>): Promise<DiskFaultError | null> {
  const error = await access.then(() => null, nameDiskFault);
  return error instanceof DiskFaultError ? error : null;
}
