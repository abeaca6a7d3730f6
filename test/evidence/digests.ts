/** Identifies the code of a step, checkers included, by digests that ignore comments and formatting. */
import { createHash } from "node:crypto";
import { globSync, readFileSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { transformSync } from "esbuild";
import type { Scope } from "./scopes.ts";
import type { Run, Step } from "./step.ts";

export interface Digests {
  /** Of all that the step runs. The table shows it. */
  readonly code: string;
  /** Of the part of that whose change repeats this run. */
  readonly covered: string;
}

/** Any other file of a step is a checker or a lockfile. */
const PRODUCT = /^(?:(?:src|runtimes|bin|deploy)\/|package\.json$)/;
const PROGRAM = ["{src,runtimes,bin}/**", "package.json"];
const LOCKFILES = ["package-lock.json", "scripts/runtimes/package-lock.json"];
const SCRIPT = /\.(?:tsx?|mjs)$/;
/** Finds imports, and also the child programs and data files that a script names. */
const PATH = /(?<![\w./-])[\w./-]+\.(?:tsx?|mjs|json|c|sh)\b/g;

/** By source text. All files are read again after each run, and stripping them takes seconds. */
const strippedScripts = new Map<string, string>();

function withoutComments(path: string, bytes: Buffer): string {
  const text = bytes.toString();
  if (SCRIPT.test(path)) {
    const loader = path.endsWith(".tsx") ? "tsx" : "ts";
    const code =
      strippedScripts.get(text) ??
      transformSync(text, { loader, legalComments: "none", minifyWhitespace: true }).code;
    strippedScripts.set(text, code);
    return code;
  }
  // Checks run a page's examples. Its prose is a comment on them.
  if (path.endsWith(".md")) return String(text.match(/^ *```[\s\S]*?^ *```/gm));
  if (path.endsWith(".c")) return text.replaceAll(/^ *(?:\/\/.*|\/\*[\s\S]*?\*\/)\n?/gm, "");
  const hasHashComments = /(?:\.(?:ya?ml|sh|service|conf)|Dockerfile|Caddyfile)$/.test(path);
  return hasHashComments ? text.replaceAll(/^ *#(?: .*)?\n/gm, "") : bytes.toString("latin1");
}

const sha256 = (text: string): string => createHash("sha256").update(text).digest("hex");

interface SourceFile {
  readonly digest: string;
  /** The files that it imports or names. */
  readonly uses: readonly string[];
}

/** Reads each file of a checkout once. A new instance sees later changes. */
export class Sources {
  readonly #root: string;
  readonly #files = new Map<string, SourceFile>();

  constructor(root: string) {
    this.#root = root;
  }

  digestsOf(step: Step, scope: Scope): ReadonlyMap<Run, Digests> {
    const common = globSync(
      [...LOCKFILES, ...(scope.inputs ?? []), ...(scope.isInProcess ? [] : PROGRAM)],
      {
        cwd: this.#root,
        exclude: (path) => basename(path) === "node_modules",
      },
    ).filter((path) => this.#isFile(path));
    const filesOf = (runs: readonly Run[]): string[] =>
      this.#reachedFrom([...common, ...runs.flatMap((run) => this.#entriesOf(run))]);
    const isCovered = (path: string): boolean =>
      !PRODUCT.test(path) || scope.covers.some((start) => path.startsWith(start));
    const code = this.#digestOf(filesOf(step.runs));
    return new Map(
      step.runs.map((run) => {
        const covered =
          run.name === scope.sample ? code : this.#digestOf(filesOf([run]).filter(isCovered));
        return [run, { code, covered }];
      }),
    );
  }

  /** The program behind `npm run --silent NAME`. The scope of a test suite lists its files instead. */
  #entriesOf({ command: [program, , , name = ""] }: Run): readonly string[] {
    if (program !== "npm") return [];
    const { scripts } = JSON.parse(readFileSync(join(this.#root, "package.json"), "utf8"));
    return scripts[name].match(PATH);
  }

  #reachedFrom(starts: readonly string[]): string[] {
    const reached = new Set(starts);
    for (const path of reached) {
      for (const used of this.#read(path).uses) reached.add(used);
    }
    return [...reached].sort();
  }

  #digestOf(paths: readonly string[]): string {
    return sha256(paths.map((path) => `${path} ${this.#read(path).digest}`).join("\n")).slice(0, 8);
  }

  #read(path: string): SourceFile {
    const known = this.#files.get(path);
    if (known !== undefined) return known;
    const code = withoutComments(path, readFileSync(join(this.#root, path)));
    const uses = (SCRIPT.test(path) ? (code.match(PATH) ?? []) : [])
      .flatMap((name) => [join(dirname(path), name), join(".", name)])
      .filter((used) => !/^\.|^dist\/|node_modules\//.test(used) && this.#isFile(used));
    const file = { digest: sha256(code), uses };
    this.#files.set(path, file);
    return file;
  }

  #isFile(path: string): boolean {
    return statSync(join(this.#root, path), { throwIfNoEntry: false })?.isFile() === true;
  }
}
