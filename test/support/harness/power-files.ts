/** Applies a power cut to a killed node's files, using the unsynced writes that power-shim.c recorded. */
import { execFileSync } from "node:child_process";
import {
  closeSync,
  existsSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * Which of a file's unsynced writes reach the disk: `none`, a `prefix`, any `subset`, or a subset with one write `torn`
 * at a sector boundary.
 */
export const CUTS = ["none", "prefix", "subset", "torn"] as const;
export type Cut = (typeof CUTS)[number];

const HEADER_BYTES = 40;
const SECTOR_BYTES = 512;
const TRUNCATE = 1n;
const SYNCED = 2n;
const FAILED = 3n;
const PRELOAD = fileURLToPath(new URL("power-preload.ts", import.meta.url));

interface Unsynced {
  /** `failed`: its fsync has failed, so it never reaches the disk. */
  state: "pending" | "synced" | "failed";
  readonly atNs: bigint;
  readonly isTruncate: boolean;
  readonly offset: number;
  readonly sizeBefore: number;
  readonly before: Buffer;
  readonly written: Buffer;
}

/** Compiles a shim of this folder. @throws Error that says what to install when there is no C compiler. */
export function buildShim(directory: string, name = "power-shim"): string {
  const source = fileURLToPath(new URL(`${name}.c`, import.meta.url));
  const library = join(directory, `${name}.so`);
  try {
    execFileSync("cc", ["-shared", "-fPIC", "-O1", "-o", library, source, "-ldl", "-lpthread"]);
  } catch (cause) {
    const advice = "a C compiler is needed, such as from: apt-get install -y gcc libc6-dev";
    throw new Error(`Cannot build ${name}.c: ${advice}`, { cause });
  }
  return library;
}

/** The environment of a node that runs under the shim. */
export function shimEnvironment(library: string, fsyncMs = 0): Record<string, string> {
  return {
    LD_PRELOAD: library,
    BUN_OPTIONS: `"--preload=${PRELOAD}"`,
    GYRE_POWER_DATA: "{data}",
    GYRE_POWER_LOG: "{data}.unsynced",
    GYRE_POWER_SYNC_US: String(1000 * fsyncMs),
  };
}

/** Makes the fsyncs of the node's log hang until `end`, and with `fails` the first of them fail then. */
export function hangFsync(data: string, fails: boolean): { hasBegun(): boolean; end(): void } {
  const control = (name: string): string => join(`${data}.unsynced`, name);
  rmSync(control("hanging"), { force: true });
  writeFileSync(control("hang"), "");
  if (fails) writeFileSync(control("fail"), "");
  return {
    hasBegun: () => existsSync(control("hanging")),
    end: () => rmSync(control("hang"), { force: true }),
  };
}

/** The steps of a checkpoint on another thread, with the shim's letters. Each ends with an fsync. */
const STEP_LETTERS = {
  "the log's fsync": "l",
  "the copy": "d",
  "the erasure of the header": "h",
  "the first commit": "r",
} as const;
export type CheckpointStep = keyof typeof STEP_LETTERS;
export const CHECKPOINT_STEPS = Object.keys(STEP_LETTERS) as readonly CheckpointStep[];

/** What the shim has seen of a node's checkpoints on another thread, since the last cut. */
export interface SeenCheckpoints {
  /** Those that copied the log and synced the database. */
  readonly count: number;
  /** Those that met a full disk. */
  readonly withoutSpace: number;
  /** The step that was under way last, if it has not ended. */
  readonly step: CheckpointStep | undefined;
}

export function seenCheckpoints(data: string): SeenCheckpoints {
  const file = join(`${data}.unsynced`, "steps");
  const letters = existsSync(file) ? [...readFileSync(file, "latin1")] : [];
  return {
    count: letters.filter((letter) => letter === STEP_LETTERS["the erasure of the header"]).length,
    withoutSpace: letters.filter((letter) => letter === "f").length,
    step: CHECKPOINT_STEPS.find((step) => STEP_LETTERS[step] === letters.at(-1)),
  };
}

/** Makes the fsync of this step fail in the node's next checkpoint on another thread. */
export function failStep(data: string, step: CheckpointStep): { hasFailed(): boolean } {
  const control = join(`${data}.unsynced`, `fail-${STEP_LETTERS[step]}`);
  writeFileSync(control, "");
  return { hasFailed: () => !existsSync(control) };
}

/** Kills the node in the fsync of this step, in its next checkpoint on another thread. */
export function killAtStep(data: string, step: CheckpointStep): void {
  writeFileSync(join(`${data}.unsynced`, `cut-${STEP_LETTERS[step]}`), "");
}

/** The size of the node's files, without its large values. */
export function usedBytes(data: string): number {
  const sizeOf = (name: string): number => {
    const found = statSync(join(data, name), { throwIfNoEntry: false });
    return found?.isFile() === true ? found.size : 0;
  };
  return readdirSync(data).reduce((sum, name) => sum + sizeOf(name), 0);
}

/** Keeps `usedBytes` from growing beyond `bytes`, until `end` or the next cut. */
export function limitDisk(data: string, bytes: number): { end(): void } {
  const control = join(`${data}.unsynced`, "quota");
  mkdirSync(`${data}.unsynced`, { recursive: true });
  writeFileSync(control, String(bytes));
  return { end: () => rmSync(control, { force: true }) };
}

/** Undoes unsynced writes. Returns how many there were and how many were lost. */
export function cutPower(
  data: string,
  log: string,
  cut: Cut,
  below: (limit: number) => number,
): { readonly unsynced: number; readonly lost: number } {
  let unsynced = 0;
  let lost = 0;
  for (const name of readdirSync(data, { recursive: true, encoding: "utf8" })) {
    const file = join(data, name);
    const { ino } = statSync(file);
    const recorded = join(log, String(ino));
    if (!existsSync(recorded)) continue;
    const writes = decode(readFileSync(recorded));
    const synced = writes.filter(({ state }) => state === "synced");
    const kept = survivors(
      writes.filter(({ state }) => state === "pending"),
      cut,
      below,
    );
    rewrite(file, writes, [...synced, ...kept]);
    unsynced += writes.length - synced.length;
    lost += writes.length - synced.length - kept.length;
  }
  rmSync(log, { recursive: true, force: true });
  return { unsynced, lost };
}

function decode(bytes: Buffer): Unsynced[] {
  const writes: Unsynced[] = [];
  let settled = 0;
  for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
    const type = bytes.readBigUInt64LE(at);
    const atNs = bytes.readBigUInt64LE(at + 32);
    if (type === SYNCED || type === FAILED) {
      for (
        let write = writes[settled];
        write !== undefined && write.atNs < atNs;
        write = writes[++settled]
      ) {
        write.state = type === SYNCED ? "synced" : "failed";
      }
      at += HEADER_BYTES;
      continue;
    }
    const isTruncate = type === TRUNCATE;
    const [offset, length, sizeBefore] = [8, 16, 24].map((field) =>
      Number(bytes.readBigUInt64LE(at + field)),
    ) as [number, number, number];
    const body = at + HEADER_BYTES;
    const end = body + (isTruncate ? length : 2 * length);
    // The process was killed while recording, so the write itself had not started.
    if (end > bytes.length) break;
    writes.push({
      atNs,
      isTruncate,
      offset,
      sizeBefore,
      state: "pending",
      before: bytes.subarray(body, body + length),
      written: isTruncate ? Buffer.alloc(0) : bytes.subarray(body + length, end),
    });
    at = end;
  }
  // Synced writes matter only after one that is not.
  const first = writes.findIndex(({ state }) => state !== "synced");
  return first < 0 ? [] : writes.slice(first);
}

function survivors(
  writes: readonly Unsynced[],
  cut: Cut,
  below: (limit: number) => number,
): Unsynced[] {
  if (cut === "none") return [];
  if (cut === "prefix") return writes.slice(0, below(writes.length + 1));
  const kept = writes.filter(() => below(2) === 0);
  const victim = kept[below(Math.max(1, kept.length))];
  if (cut === "subset" || victim === undefined || victim.isTruncate) return kept;
  const sectors = Math.ceil(victim.written.length / SECTOR_BYTES);
  const torn = victim.written.subarray(0, below(sectors) * SECTOR_BYTES);
  return kept.map((write) => (write === victim ? { ...write, written: torn } : write));
}

/** Rolls back to the last fsync, then replays the surviving writes. */
function rewrite(file: string, writes: readonly Unsynced[], kept: readonly Unsynced[]): void {
  const target = openSync(file, "r+");
  try {
    for (const { offset, sizeBefore, before } of [...writes].reverse()) {
      const length = Math.max(0, Math.min(before.length, sizeBefore - offset));
      if (length > 0) writeSync(target, before, 0, length, offset);
      ftruncateSync(target, sizeBefore);
    }
    for (const { isTruncate, offset, written } of kept) {
      if (isTruncate) ftruncateSync(target, offset);
      else if (written.length > 0) writeSync(target, written, 0, written.length, offset);
    }
  } finally {
    closeSync(target);
  }
}
