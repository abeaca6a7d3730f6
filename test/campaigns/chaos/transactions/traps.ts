/** The files through which the campaign directs trap-preload.ts. They lie in a node's directory. */
import { appendFileSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Step } from "../../../../src/core/atomic/steps.ts";

/** Only keys with this in their name can have a trap. */
export const AIMED = "aimed/";

export interface Trap {
  readonly key: string;
  readonly step: Step["step"];
  /** `after`: the step is decided, and the node never learns it. */
  readonly when: "before" | "after";
}

/** Once all its traps have sprung, the node takes no further step on any of the keys. */
export interface Ambush {
  readonly keys: readonly string[];
  readonly traps: readonly Trap[];
}

export class TrapFiles {
  readonly #ambushes: string;
  readonly #sprung: string;
  readonly #noSweeps: string;

  constructor(directory: string) {
    this.#ambushes = join(directory, "ambushes.json");
    this.#sprung = join(directory, "sprung");
    this.#noSweeps = join(directory, "no-sweeps");
  }

  get ambushes(): readonly Ambush[] {
    return existsSync(this.#ambushes) ? JSON.parse(readFileSync(this.#ambushes, "utf8")) : [];
  }

  /** REQUIRES: the node runs no step on an aimed key now. */
  arm(ambushes: readonly Ambush[]): void {
    writeFileSync(this.#ambushes, JSON.stringify(ambushes));
    writeFileSync(this.#sprung, "");
  }

  noteSprung({ key }: Trap): void {
    appendFileSync(this.#sprung, `${key}\n`);
  }

  hasSprung({ traps }: Ambush): boolean {
    const keys = readFileSync(this.#sprung, "utf8").split("\n");
    return traps.every(({ key }) => keys.includes(key));
  }

  get sweeps(): boolean {
    return !existsSync(this.#noSweeps);
  }

  set sweeps(isOn: boolean) {
    if (isOn) rmSync(this.#noSweeps, { force: true });
    else writeFileSync(this.#noSweeps, "");
  }
}
