/** Vitest's global setup: tests must leave alone the user's folders, which hold the nodes of `gyre dev` and the compile cache. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";

export function setup(): () => void {
  const folder = mkdtempSync(join(tmpdir(), "gyre-state-"));
  process.env["XDG_STATE_HOME"] = folder;
  process.env["XDG_CACHE_HOME"] = join(folder, "cache");
  return () => rmSync(folder, { recursive: true, force: true });
}
