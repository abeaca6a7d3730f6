/**
 * Identifies the product's code by digests that ignore comments and formatting. Tests, benchmarks and development
 * dependencies are no part of it, so an edit to them repeats no run.
 */
import { createHash } from "node:crypto";
import { globSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { transformSync } from "esbuild";
import type { Scope } from "./scopes.ts";

export interface Digests {
  /** Of the whole program. The table shows it. */
  readonly code: string;
  /** Of the files whose change repeats this run. */
  readonly covered: string;
}

/** The digest of each file, by path. */
export type Product = ReadonlyMap<string, string>;

/** Of this file, only the dependencies count. */
const MANIFEST = "package.json";
const PROGRAM = ["src/", "runtimes/", "bin/"];
const FOLDERS = [...PROGRAM, "deploy/"];

/** By source text. All files are read again after each run, and stripping them takes seconds. */
const strippedScripts = new Map<string, string>();

const sha256 = (text: string): string => createHash("sha256").update(text).digest("hex");

function significantPartOf(path: string, text: string): string {
  if (path === MANIFEST) return JSON.stringify(JSON.parse(text).dependencies);
  if (!/\.(?:tsx?|mjs)$/.test(path)) return text;
  const loader = path.endsWith(".tsx") ? "tsx" : "ts";
  const code =
    strippedScripts.get(text) ??
    transformSync(text, { loader, legalComments: "none", minifyWhitespace: true }).code;
  strippedScripts.set(text, code);
  return code;
}

export function readProduct(root: string): Product {
  return new Map(
    globSync([MANIFEST, ...FOLDERS.map((folder) => `${folder}**`)], { cwd: root })
      .filter((path) => statSync(join(root, path)).isFile())
      .sort()
      .map((path) => [
        path,
        sha256(significantPartOf(path, readFileSync(join(root, path), "utf8"))),
      ]),
  );
}

/** Of the files whose paths begin with one of `starts`, and of the dependencies. */
function digestOf(product: Product, starts: readonly string[]): string {
  const files = [...product].filter(
    ([path]) => path === MANIFEST || starts.some((start) => path.startsWith(start)),
  );
  return sha256(files.join("\n")).slice(0, 8);
}

export function codeOf(product: Product): string {
  return digestOf(product, PROGRAM);
}

export function digestsOf(product: Product, { covers, sample }: Scope, runName: string): Digests {
  const code = codeOf(product);
  if (covers.length === 0) return { code, covered: "" };
  return { code, covered: runName === sample ? code : digestOf(product, covers) };
}
