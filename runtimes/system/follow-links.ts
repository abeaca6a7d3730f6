import { readlinkSync } from "node:fs";
import { isAbsolute, join } from "node:path";
import process from "node:process";

/** Linux follows no more links in one path. */
const LINKS_MAX = 40;

/** The absolute path without symbolic links. Unlike realpath, it accepts missing names, and links to them. */
export function followLinks(path: string): string {
  const names = path.split("/");
  let at = isAbsolute(path) ? "/" : process.cwd();
  for (let links = 0; names.length > 0 && links <= LINKS_MAX;) {
    const next = join(at, names.shift() ?? "");
    try {
      const target = readlinkSync(next);
      names.unshift(...target.split("/"));
      if (isAbsolute(target)) at = "/";
      links++;
    } catch {
      // Missing, or not a link.
      at = next;
    }
  }
  return at;
}
