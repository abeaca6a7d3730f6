/** Resolves the imports of the manual's programs to the sources, so that they run without an installation. */
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";

const ROOT = resolve(import.meta.dirname, "../..");
const EXPORTS: Record<string, { readonly default?: string }> = JSON.parse(
  readFileSync(join(ROOT, "package.json"), "utf8"),
).exports;

/** The manual imports from `gyre` only what contains a node. */
function documentedName(subpath: string): string {
  if (subpath === "." || subpath === "./testing") return `gyre${subpath.slice(1)}`;
  return `gyre-client${subpath.replace(/^\.(?:\/client)?/, "")}`;
}

/** The source file of each import path of the manual, such as `gyre-client/lock`. */
export const ENTRY_POINTS: Readonly<Record<string, string>> = Object.fromEntries(
  Object.entries(EXPORTS).flatMap(([subpath, { default: built }]) =>
    built === undefined
      ? []
      : [[documentedName(subpath), join(ROOT, built.replace(/^\.\/dist\/(.*)\.js$/, "$1.ts"))]],
  ),
);

/** Points a program's imports of the two packages at their sources. */
export function withSources(program: string): string {
  return program.replaceAll(/(?<=from ")gyre[\w/-]*(?=")/g, (name) => ENTRY_POINTS[name] ?? name);
}
