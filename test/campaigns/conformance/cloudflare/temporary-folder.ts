import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** An empty folder that is removed when the process exits. */
export function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "gyre-cf-"));
  process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
  return folder;
}
