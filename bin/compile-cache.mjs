// Chooses the folder in which Node keeps the command's compiled code between runs. Parsing the bundle would otherwise
// take much of a short command's time. Node runs what it finds there, so only the user may be able to write it.
import { mkdirSync, realpathSync, statSync } from "node:fs";
import { homedir } from "node:os";
import { basename, dirname, isAbsolute, join } from "node:path";

/** Undefined on Windows. */
const USER = process.geteuid?.();
const ROOT_USER = 0;
const WRITABLE_BY_OTHERS = 0o022;
const OPEN_TO_OTHERS = 0o077;
const STICKY = 0o1000;

/**
 * Returns the folder, which it creates if need be. Returns null if the user has no safe place for one, as with a missing or
 * read-only home, or under a `sudo` that keeps another user's HOME.
 * @returns {string | null}
 */
export function compileCacheFolder() {
  const { LOCALAPPDATA } = process.env;
  // Windows has no such modes, and keeps this folder to its user.
  if (USER === undefined) return LOCALAPPDATA ? join(LOCALAPPDATA, "gyre", "cache") : null;
  try {
    const chosen = process.env["XDG_CACHE_HOME"] ?? "";
    const caches = isAbsolute(chosen) ? chosen : join(homedir(), ".cache");
    if (!isAbsolute(caches)) return null;
    const folder = join(caches, "gyre");
    // Never the home itself: a service's user may be meant to have none.
    for (const path of [caches, folder]) createIfSafe(path);
    const real = realpathSync.native(folder);
    const { uid, mode } = statSync(real);
    // Node creates folders inside with the user's umask, so others must not even enter this one.
    const isOwn = uid === USER && (mode & OPEN_TO_OTHERS) === 0;
    return isOwn && isProtected(dirname(real)) ? real : null;
  } catch {
    // The command works without a cache.
    return null;
  }
}

/** @param {string} path */
function createIfSafe(path) {
  if (statSync(path, { throwIfNoEntry: false }) !== undefined) return;
  const parent = realpathSync.native(dirname(path));
  if (isProtected(parent)) mkdirSync(join(parent, basename(path)), { mode: 0o700 });
}

/**
 * True if no other user can replace what this user keeps in a folder, by renaming it or a folder above it.
 * @param {string} folder Without symbolic links.
 * @returns {boolean}
 */
function isProtected(folder) {
  const { uid, mode } = statSync(folder);
  if (uid !== USER && uid !== ROOT_USER) return false;
  // In a sticky folder, such as /tmp, others can rename only their own entries.
  if ((mode & WRITABLE_BY_OTHERS) !== 0 && (mode & STICKY) === 0) return false;
  return folder === dirname(folder) || isProtected(dirname(folder));
}
