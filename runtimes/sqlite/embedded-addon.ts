import { mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import type { ThreadLibrary } from "./checkpoint-protocol.ts";

/** The names under which scripts/build/node.ts embeds better-sqlite3's binary, and its JavaScript for a thread. */
const ASSET = "better_sqlite3.node";
const SCRIPT_ASSET = "better_sqlite3.cjs";

/** Whether this program is a single executable. */
export function hasEmbeddedAddon(): boolean {
  return process.getBuiltinModule("node:sea")?.isSea() === true;
}

/**
 * The system loader reads only files, so the addon goes through a temporary one. That is removed at once, but stays
 * open, so that a thread can load it later. REQUIRES hasEmbeddedAddon().
 * @throws Error if the temporary directory is full, is not writable or forbids execution, or if glibc is too old.
 */
export function loadEmbeddedAddon(): { readonly addon: object; readonly library: ThreadLibrary } {
  const sea = process.getBuiltinModule("node:sea");
  const addon = new Uint8Array(sea.getAsset(ASSET));
  const directory = mkdtempSync(join(tmpdir(), "gyre-"));
  const file = join(directory, ASSET);
  try {
    writeFileSync(file, addon, { mode: 0o700 });
    const module = { exports: {} };
    process.dlopen(module, file);
    const library: ThreadLibrary = {
      kind: "embedded better-sqlite3",
      descriptor: openSync(file, "r"),
      script: sea.getAsset(SCRIPT_ASSET, "utf8"),
    };
    return { addon: module.exports, library };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
