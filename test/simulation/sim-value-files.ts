import { DiskFullError } from "../../src/env/disk.ts";
import type { Random } from "../../src/env/random.ts";
import type { ValueFile, ValueFiles } from "../../src/env/value-files.ts";

interface SimFile {
  bytes: Uint8Array;
  length: number;
  /** This many bytes survive a power cut. */
  synced: number;
  /** Its directory entry is durable. */
  isNamed: boolean;
  /** A fault has changed or removed some of its bytes. */
  isDamaged: boolean;
  /** Its bytes before that fault. */
  intact?: Uint8Array;
}

/** All files at one moment. */
export type ValueFilesImage = ReadonlyMap<string, SimFile>;

/**
 * One node's large-value files, which outlive its processes. A power cut loses or tears whatever was not synced,
 * including creations and removals. A kill alone loses nothing.
 */
export class SimValueFiles {
  /** Every write finds the disk full. */
  full = false;
  /** Remaining free space. */
  spaceBytes = Number.POSITIVE_INFINITY;
  /** `durability=process`: nothing is synced. */
  readonly #lazy: boolean;
  readonly #files = new Map<string, SimFile>();
  /** Files whose removal is not durable yet. */
  readonly #removed = new Map<string, SimFile>();
  #handle: ValueFiles | null = null;
  /** True once any file was created. */
  wereUsed = false;

  constructor(lazy = false) {
    this.#lazy = lazy;
  }

  /** True if the file exists and no fault has damaged it. */
  isWhole(name: string): boolean {
    return this.#files.get(name)?.isDamaged === false;
  }

  /** True if the whole file would survive a power cut. */
  isDurable(name: string): boolean {
    const file = this.#files.get(name);
    return file?.isNamed === true && file.synced === file.length;
  }

  /** What a backup taken now would hold. */
  image(): ValueFilesImage {
    return new Map([...this.#files].map(([name, file]) => [name, { ...file }]));
  }

  /** Restores a snapshot. REQUIRES: `crash` before. */
  putBack(image: ValueFilesImage): void {
    this.lose();
    for (const [name, file] of image) this.#files.set(name, { ...file });
  }

  get names(): readonly string[] {
    return [...this.#files.keys()];
  }

  /** Opens the files for a new process, and fences the previous handle. `pause` supplies the latency of each call. */
  open(pause: () => Promise<void> = () => Promise.resolve()): ValueFiles {
    const handle: ValueFiles = {
      create: async (name) => {
        await this.#wait(handle, pause);
        if (this.full) throw noSpace();
        if (this.#files.has(name)) throw new Error(`Cannot make ${name}: it is there`);
        const file = {
          bytes: new Uint8Array(0),
          length: 0,
          synced: 0,
          isNamed: false,
          isDamaged: false,
        };
        this.#files.set(name, file);
        this.wereUsed = true;
        return this.#writer(handle, pause, name, file);
      },
      read: async (name, at, length) => {
        await this.#wait(handle, pause);
        const file = this.#files.get(name);
        return file?.bytes.slice(at, Math.min(file.length, at + length));
      },
      sizeBytes: (name) => this.#files.get(name)?.length,
      remove: async (name) => {
        await this.#wait(handle, pause);
        this.#remove(name);
      },
      markDamaged: async (name) => {
        await this.#wait(handle, pause);
        this.#files.delete(name);
      },
      names: async function* (this: SimValueFiles) {
        for (const name of this.names) {
          await this.#wait(handle, pause);
          yield name;
        }
      }.bind(this),
    };
    this.#handle = handle;
    return handle;
  }

  /** Fences the handle. Its pending calls never complete. */
  crash(): void {
    this.#handle = null;
  }

  /** REQUIRES: `crash` before. */
  cutPower(random: Random): void {
    for (const [name, file] of this.#removed)
      if (random.below(2) === 0) this.#files.set(name, file);
    this.#removed.clear();
    for (const [name, file] of this.#files) {
      if (!file.isNamed && random.below(2) === 0) {
        this.#files.delete(name);
        continue;
      }
      file.isNamed = true;
      const left = file.length - file.synced;
      if (left === 0) continue;
      // The length may have been written without all of the bytes.
      const whole = file.length;
      file.length = file.synced + random.below(left + 1);
      const torn = file.synced + random.below(left + 1);
      if (!file.isDamaged && file.length === whole) file.intact = file.bytes;
      // An image may share the bytes.
      file.bytes = file.bytes.slice(0, file.length).fill(0, torn);
      file.isDamaged ||= Math.min(torn, file.length) < whole;
      file.synced = file.length;
    }
  }

  /** Flips one bit. Returns false if there is no such byte. */
  rot(name: string, at: number): boolean {
    const file = this.#files.get(name);
    if (file === undefined || at >= file.length) return false;
    if (!file.isDamaged) file.intact = file.bytes;
    file.bytes = file.bytes.slice();
    file.bytes[at] = (file.bytes[at] ?? 0) ^ 0x40;
    file.isDamaged = true;
    return true;
  }

  /** Undoes the damage that only a read of the file would find. */
  mend(name: string): void {
    const file = this.#files.get(name);
    if (file?.intact === undefined) return;
    file.bytes = file.intact;
    file.isDamaged = false;
  }

  /** Truncates the file by `bytes`. */
  cut(name: string, bytes: number): void {
    const file = this.#files.get(name);
    if (file !== undefined) file.length -= bytes;
  }

  /** Deletes the file, or all files if no name is given. */
  lose(name?: string): void {
    if (name === undefined) this.#files.clear();
    else this.#files.delete(name);
    this.#removed.clear();
  }

  #writer(handle: ValueFiles, pause: () => Promise<void>, name: string, file: SimFile): ValueFile {
    return {
      append: async (bytes) => {
        await this.#wait(handle, pause);
        if (this.full || bytes.length > this.spaceBytes) throw noSpace();
        this.spaceBytes -= bytes.length;
        const length = file.length + bytes.length;
        if (length > file.bytes.length) {
          const larger = new Uint8Array(Math.max(length, 2 * file.bytes.length));
          larger.set(file.bytes);
          file.bytes = larger;
        }
        file.bytes.set(bytes, file.length);
        file.length = length;
      },
      end: async () => {
        await this.#wait(handle, pause);
        if (this.#lazy) return;
        file.synced = file.length;
        file.isNamed = true;
      },
      abandon: async () => {
        await this.#wait(handle, pause);
        this.#remove(name);
      },
    };
  }

  #remove(name: string): void {
    const file = this.#files.get(name);
    if (file === undefined) return;
    this.#files.delete(name);
    this.spaceBytes += file.length;
    if (file.isNamed) this.#removed.set(name, file);
  }

  /** Waits for the call's latency. Never resolves for a dead process. */
  async #wait(handle: ValueFiles, pause: () => Promise<void>): Promise<void> {
    await pause();
    if (this.#handle !== handle) await new Promise<never>(() => undefined);
  }
}

function noSpace(): DiskFullError {
  return new DiskFullError("the simulated disk is full");
}
