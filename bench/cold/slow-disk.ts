/** Controls disk.c, the model of a small page cache in front of a slow disk. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Runtime } from "../servers.ts";

const PAGE_BYTES = 4096;
/** The file is this many times as large as its page cache. */
const CACHE_RATIO = 12;

/** Reads that missed the page cache. */
export interface Misses {
  readonly blocking: number;
  readonly background: number;
}

export class SlowDisk {
  /** The command to put in front of a server. */
  readonly wrapper: readonly string[];
  readonly #state: string;

  /** Keeps its own files beside the directory of `file`. */
  constructor(runtime: Runtime, file: string) {
    const library = `${dirname(file)}.so`;
    const source = join(import.meta.dirname, "disk.c");
    execFileSync("cc", ["-O2", "-shared", "-fPIC", "-o", library, source, "-ldl"]);
    this.#state = `${dirname(file)}.state`;
    writeFileSync(this.#state, new BigInt64Array(3));
    this.wrapper = [
      "env",
      `LD_PRELOAD=${library}`,
      `COLD_FILE=${file}`,
      `COLD_PAGES=${Math.ceil(statSync(file).size / PAGE_BYTES / CACHE_RATIO)}`,
      `COLD_STATE=${this.#state}`,
      // Bun takes the size of its thread pool only from the environment.
      ...(runtime === "bun" ? ["COLD_TRAP=1", "UV_THREADPOOL_SIZE=16"] : []),
    ];
    this.#expectReadsSeen(runtime);
  }

  setDelay(delayUs: number): void {
    writeFileSync(this.#state, BigInt64Array.of(BigInt(delayUs)), { flag: "r+" });
  }

  get misses(): Misses {
    const state = readFileSync(this.#state);
    return {
      blocking: Number(state.readBigInt64LE(8)),
      background: Number(state.readBigInt64LE(16)),
    };
  }

  /** A read that bypassed the model would be free, and would leave its page uncached. */
  #expectReadsSeen(runtime: Runtime): void {
    const script = `const fs = require("node:fs"), file = fs.openSync(process.env.COLD_FILE);
      fs.readSync(file, Buffer.alloc(1), 0, 1, 1e6);
      fs.read(file, Buffer.alloc(1), 0, 1, 2e6, () => {});`;
    const program = join(import.meta.dirname, "../../node_modules/.bin", runtime);
    execFileSync("env", [...this.wrapper, program, "-e", script], { stdio: "inherit" });
    assert.deepEqual(
      this.misses,
      { blocking: 1, background: 1 },
      `disk.c misses reads of ${runtime}`,
    );
  }
}
