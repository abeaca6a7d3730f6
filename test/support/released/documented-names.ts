/** Tells which of a release's names its user documentation has promised. */
import { globSync, readFileSync } from "node:fs";

const USER_PAGES = ["README.md", "docs/{guides,operations,reference}/**/*.md"];

/**
 * Leaves out the log events, log fields and members of exports that the pages in `root` never mention. The other kinds all
 * stay: a generated page lists them, or the release's own nodes, commands and clients depend on them.
 */
export function onlyPromised(names: readonly string[], root: string): string[] {
  const pages = globSync(USER_PAGES, { cwd: root }).map((page) =>
    readFileSync(root + page, "utf8"),
  );
  const text = pages.join("\n");
  const words = new Set([...(text.match(/\w+/g) ?? []), ...(text.match(/\w+(?:-\w+)+/g) ?? [])]);
  return names.filter((name) => wordsToFind(name).every((word) => words.has(word)));
}

function wordsToFind(name: string): string[] {
  const [kind, ...parts] = name.split(" ");
  if (kind === "log") return parts.filter((part) => part !== "*");
  if (kind !== "export") return [];
  // A page shows the members of a type, such as a call's options, and a typed program then imports the type's name.
  return (parts[1]?.match(/[a-z_][\w-]*/gi) ?? []).slice(1);
}
