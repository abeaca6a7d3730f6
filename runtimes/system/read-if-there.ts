import { readFileSync } from "node:fs";

/** For the files of /proc and /sys, which only some systems have. Empty if the file cannot be read. */
export function readIfThere(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
