/** Vitest's global setup: `gyre dev` records its nodes in the user's state folder, which tests must leave alone. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";

export function setup(): () => void {
  const folder = mkdtempSync(join(tmpdir(), "gyre-state-"));
  process.env["XDG_STATE_HOME"] = folder;
  return () => rmSync(folder, { recursive: true, force: true });
}
