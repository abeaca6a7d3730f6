/** Fills and verifies the nodes' files. SQLite blocks for minutes, so child processes do it, and Ctrl-C still works. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import type { FillOrder } from "../direct-fill.ts";
import { endWithThis } from "../servers.ts";
import type { Comparison } from "./compare.ts";
import type { Jobs } from "./files-child.ts";

export const COPIES = 3;
export const VALUE_BYTES = 200;
/** Compared in parallel. No UTF-8 key is above the last bound. */
const KEY_RANGES = [
  ["", "user:8"],
  ["user:8", "\xff"],
] as const;

export async function succeeded(child: ChildProcess, what: string): Promise<void> {
  const [code, signal] = await once(child, "exit");
  assert.ok(code === 0, `${what} ended with ${code ?? signal}`);
}

function run<Name extends keyof Jobs>(name: Name, ...args: Parameters<Jobs[Name]>): Promise<void> {
  const program = join(import.meta.dirname, "files-child.ts");
  const child = spawn(process.execPath, [program, name, JSON.stringify(args)], {
    stdio: "inherit",
  });
  endWithThis(child);
  return succeeded(child, name);
}

/** A database file with the rows that every node starts with, and is compared with. */
export class Template {
  readonly keys: number;
  readonly file: string;
  readonly #order: FillOrder;

  constructor(folder: string, keys: number, order: FillOrder) {
    this.keys = keys;
    this.file = join(folder, `${keys}-${VALUE_BYTES}-${order}.db`);
    this.#order = order;
  }

  /** Keeps the file of an earlier run. */
  async write(): Promise<void> {
    if (existsSync(this.file)) return;
    const draft = `${this.file}.${process.pid}.part`;
    process.once("exit", () => {
      for (const suffix of ["", "-wal"]) rmSync(draft + suffix, { force: true });
    });
    await run(
      "writeTemplate",
      draft,
      { keys: this.keys, valueBytes: VALUE_BYTES },
      COPIES,
      this.#order,
    );
    renameSync(draft, this.file);
  }

  async install(directories: readonly string[]): Promise<void> {
    await Promise.all(directories.map((path) => run("installRows", this.file, path)));
  }

  /** REQUIRES: the nodes are not running. */
  async verify(files: readonly string[], equal: Comparison["equal"]): Promise<void> {
    const comparison = {
      template: this.file,
      files,
      equal,
      copies: Math.min(COPIES, files.length),
    };
    await Promise.all(KEY_RANGES.map(([from, to]) => run("compareCopies", comparison, from, to)));
  }
}
