import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";

/** The name under which scripts/build-node.ts embeds better-sqlite3's binary. */
const ASSET = "better_sqlite3.node";

/** Whether this program is a single executable. */
export function hasEmbeddedAddon(): boolean {
  return process.getBuiltinModule("node:sea")?.isSea() === true;
}

/**
 * The system loader reads only files, so the addon goes through a temporary one. REQUIRES hasEmbeddedAddon().
 * @throws Error if the temporary directory is full, is not writable or forbids execution, or if glibc is too old.
 */
export function loadEmbeddedAddon(): object {
  const addon = new Uint8Array(process.getBuiltinModule("node:sea").getAsset(ASSET));
  const directory = mkdtempSync(join(tmpdir(), "gyre-"));
  const file = join(directory, ASSET);
  try {
    writeFileSync(file, addon, { mode: 0o700 });
    const module = { exports: {} };
    process.dlopen(module, file);
    return module.exports;
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
