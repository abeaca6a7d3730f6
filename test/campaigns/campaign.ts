/** Totals that the campaigns keep between runs. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";

/** Counters that accumulate over all runs that use the same file. */
export class Totals {
  readonly #file: string | undefined;
  readonly figures: Record<string, number>;

  constructor(file: string | undefined, names: readonly string[]) {
    this.#file = file;
    const stored: unknown =
      file !== undefined && existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : {};
    this.figures = Object.fromEntries(names.map((name) => [name, 0]));
    for (const [name, value] of Object.entries(stored as object)) {
      if (typeof value === "number") this.figures[name] = value;
    }
  }

  add(name: string, count = 1): void {
    this.figures[name] = (this.figures[name] ?? 0) + count;
  }

  of(name: string): number {
    return this.figures[name] ?? 0;
  }

  /** Call after each round, so that an interrupted run loses at most one. */
  save(): void {
    if (this.#file !== undefined) writeFileSync(this.#file, `${JSON.stringify(this.figures)}\n`);
  }

  describe(): string {
    return Object.entries(this.figures)
      .map(([name, count]) => `${count} ${name}`)
      .join(", ");
  }
}

/** The warm-up does not touch the node's files, and would add three seconds to each of hundreds of restarts. */
export const NO_WARM_UP = ["--warm-up-ms", "0"] as const;
