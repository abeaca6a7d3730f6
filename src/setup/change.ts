/** One step of `gyre setup`, which `--dry-run` only prints. */

import type { InstalledFile, Machine } from "../program/platform/machine.ts";
import { shellLine } from "../program/remote/command-line.ts";
import { runOrFail } from "./service.ts";

export interface Change {
  /** In the imperative. Never has a secret. */
  readonly text: string;
  /** A running node would not notice it. */
  readonly needsRestart: boolean;
  apply(): Promise<void>;
}

function step(text: string, apply: () => Promise<void>): Change {
  return { text, needsRestart: true, apply };
}

export function withoutRestart(change: Change): Change {
  return { ...change, needsRestart: false };
}

export function running(machine: Machine, command: readonly string[]): Change {
  return step(`run ${shellLine(command)}`, () => runOrFail(machine, command));
}

export function writing(machine: Machine, file: InstalledFile): Change {
  return step(`write ${file.path}`, () => machine.install(file));
}

export async function writingIfChanged(
  machine: Machine,
  path: string,
  content: InstalledFile["content"],
  mode = 0o644,
): Promise<Change[]> {
  const file = { path, content, mode };
  return (await machine.isInstalled(file)) ? [] : [writing(machine, file)];
}
