/**
 * The public names that a running node does not list: the package's exports, log events, and JSON fields that appear only in rare
 * states. They are read from the sources with the TypeScript compiler.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as ast from "typescript/ast";
import {
  API,
  type Checker,
  type Project,
  SignatureKind,
  SymbolFlags,
  type Type,
} from "typescript/sync";

const TODAY = join(import.meta.dirname, "../../..");
const LOG_LEVELS = ["debug", "info", "warn", "error"];
const KEBAB_CASE = /^[a-z0-9]+(-[a-z0-9]+)+$/;
const TYPE_DEPTH_MAX = 7;
/** Types that do not describe the JSON: a `Record<string, unknown>`, and a large value, which is streamed as a string. */
const NOT_IN_JSON = /^json-type .*(\.\*$|\.value\.)/;

/** Parts of file names, meta keys and side tables. Many are written only after damage, so a test node does not show them. */
const STORED_NAMES = [
  ...[".condemned", ".disordered", ".suspect", ".smaller", ".damaged", "/gyre.db.damaged-"],
  ...["access/openness", "access/token/", "actor-id", "actor-of/", "birth"],
  ...["database-id", "database-seen/", "epoch-lease", "in-doubt", "node-id"],
  ...["quarantine", "reap-horizon/", "restored", "row-in-doubt/", "scrubbed-at"],
  ...["values-moved", "values-unswept", "wave-copied"],
  ...["layout/frozen", "layout/abstains", "layout/succeeded", "layout/unfrozen"],
  ...["layout/recovering", "paxos/acceptor", "settings/", "cluster/incarnation", "hint/"],
  ...["layout/document", "cluster/id", "members/known", "secret"],
];

/** `entries` maps each import path of the package to its source file, relative to `root`. */
export function namesInSources(root: string, entries: Readonly<Record<string, string>>): string[] {
  const directory = mkdtempSync(join(tmpdir(), "gyre-names-"));
  const api = new API({ cwd: root });
  try {
    const config = writeConfig(directory, root);
    const project = api.createSnapshot({ openProjects: [config] }).getConfiguredProject(config);
    if (project === undefined) throw new Error(`Cannot load the sources in ${root}`);
    return new SourceScan(project, root).run(entries);
  } finally {
    api.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

function writeConfig(directory: string, root: string): string {
  const path = join(directory, "tsconfig.json");
  const config = {
    extends: join(TODAY, "scripts/build/tsconfig.package.json"),
    compilerOptions: { noEmit: true, rootDir: root, types: [] },
    include: [join(root, "src/**/*.ts"), join(root, "runtimes/**/*.ts")],
    exclude: [join(TODAY, "src/dashboard/app")],
  };
  writeFileSync(path, JSON.stringify(config));
  return path;
}

class SourceScan {
  readonly #project: Project;
  readonly #checker: Checker;
  readonly #root: string;
  readonly #names = new Set<string>();

  constructor(project: Project, root: string) {
    this.#project = project;
    this.#checker = project.checker;
    this.#root = root;
  }

  run(entries: Readonly<Record<string, string>>): string[] {
    const exports = Object.entries(entries).flatMap(([name, file]) => this.#exportsOf(name, file));
    // An exported type is listed once under its own name, not again wherever it is used.
    const exported = exports.flatMap(({ type }) => (type?.isObjectType() ? [type] : []));
    for (const { name, type } of exports) {
      const others = exported.filter((other) => other !== type);
      this.#addType(`export ${name}`, type, others);
    }
    for (const path of this.#project.program.getSourceFileNames()) {
      if (this.#isOurs(path)) this.#visit(this.#sourceFile(path));
    }
    return [...this.#names].filter((name) => !NOT_IN_JSON.test(name));
  }

  #isOurs(path: string): boolean {
    const lower = path.toLowerCase();
    return ["src/", "runtimes/"].some((top) =>
      lower.startsWith(join(this.#root, top).toLowerCase()),
    );
  }

  #sourceFile(path: string): ast.SourceFile {
    const file = this.#project.program.getSourceFile(path);
    if (file === undefined) throw new Error(`Cannot find the source file ${path}`);
    return file;
  }

  #exportsOf(entry: string, file: string) {
    const checker = this.#checker;
    const module = checker.getSymbolAtLocation(this.#sourceFile(join(this.#root, file)));
    return (module === undefined ? [] : checker.getExportsOfModule(module)).map((each) => {
      const symbol = each.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(each) : each;
      const type =
        symbol.flags & SymbolFlags.Type
          ? checker.getDeclaredTypeOfSymbol(symbol)
          : checker.getTypeOfSymbol(symbol);
      return { name: `${entry} ${each.name}`, type };
    });
  }

  /** Adds `path`, and the paths of all fields, parameters, results and string values of the type. Does not descend into `skip`. */
  #addType(path: string, type: Type | undefined, skip: readonly Type[] = [], depth = 0): void {
    this.#names.add(path);
    if (type === undefined || skip.includes(type) || depth > TYPE_DEPTH_MAX) return;
    if (type.isStringLiteralType()) this.#names.add(`${path}=${type.value}`);
    if (type.isUnionType() || type.isIntersectionType()) {
      const parts = type.getTypes() ?? [];
      // A branded string or number has no fields at run time.
      if (type.isIntersectionType() && parts.some((part) => part.isIntrinsicType())) return;
      for (const part of parts) this.#addType(path, part, skip, depth);
    }
    if (!type.isObjectType()) return;
    for (const [suffix, inner] of this.#membersOf(type)) {
      this.#addType(path + suffix, inner, [...skip, type], depth + 1);
    }
  }

  *#membersOf(type: Type): Generator<readonly [suffix: string, Type | undefined]> {
    const checker = this.#checker;
    if (type.isTypeReference()) {
      const name = type.getSymbol()?.name ?? "Array";
      if (name === "Uint8Array") return;
      if (/Array$|Iter|Generator|^Promise$/.test(name)) {
        yield [name === "Promise" ? "" : "[]", checker.getTypeArguments(type)[0]];
        return;
      }
    }
    for (const property of checker.getPropertiesOfType(type)) {
      const isOurs = property.declarations.every(({ path }) => this.#isOurs(path));
      if (isOurs && !/^(#|__)/.test(property.name)) {
        yield [`.${property.name}`, checker.getTypeOfSymbol(property)];
      }
    }
    for (const { valueType } of checker.getIndexInfosOfType(type)) yield [".*", valueType];
    for (const signature of checker.getSignaturesOfType(type, SignatureKind.Call)) {
      for (const [index, parameter] of signature.getParameters().entries()) {
        yield [`(${index})`, checker.getTypeOfSymbol(parameter)];
      }
      yield ["()", checker.getReturnTypeOfSignature(signature)];
    }
  }

  #visit(node: ast.Node): void {
    if (ast.isCallExpression(node)) {
      this.#addLogCall(node);
      this.#addJsonOutput(node);
    } else if (ast.isObjectLiteralExpression(node)) this.#addObjectLiteral(node);
    else if (isText(node)) this.#addText(node.text);
    node.forEachChild((child) => this.#visit(child));
  }

  /** A log call is one whose parameter is named `event`; the fields are in `fields`, or else the next one. */
  #addLogCall(call: ast.CallExpression): void {
    if (!LOG_LEVELS.includes(calleeOf(call)) && !call.arguments.some(mayBeEvent)) return;
    const parameters = this.#checker.getResolvedSignature(call)?.getParameters() ?? [];
    const index = parameters.findIndex(({ name }) => name === "event");
    const event = call.arguments[index];
    const named = parameters.findIndex(({ name }) => name === "fields");
    if (event !== undefined) this.#addEvent(event, call.arguments[named < 0 ? index + 1 : named]);
  }

  /** Fields that a helper adds to the events of its callers are listed under the event `*`. */
  #addEvent(event: ast.Node, fields: ast.Node | undefined): void {
    const names = this.#partsOf(event).map((part) =>
      part.isStringLiteralType() ? part.value : "*",
    );
    const properties = (fields === undefined ? [] : this.#partsOf(fields)).flatMap((part) =>
      this.#checker.getPropertiesOfType(part),
    );
    for (const name of names) {
      if (name !== "*") this.#names.add(`log ${name}`);
      for (const property of properties) this.#names.add(`log ${name} ${property.name}`);
    }
  }

  #partsOf(node: ast.Node): readonly Type[] {
    const type = this.#checker.getTypeAtLocation(node);
    if (type === undefined) return [];
    return type.isUnionType() ? (type.getTypes() ?? []) : [type];
  }

  /** JSON leaves the program through functions such as `printJson(platform, value: unknown)`. */
  #addJsonOutput(call: ast.CallExpression): void {
    const value = call.arguments.at(-1);
    if (value === undefined || !/json/i.test(calleeOf(call))) return;
    const signature = this.#checker.getResolvedSignature(call);
    const last = signature?.getParameters().at(-1);
    if (last === undefined) return;
    if (this.#checker.getTypeOfSymbol(last) !== this.#checker.getUnknownType()) return;
    this.#addType("json-type $", this.#checker.getTypeAtLocation(value));
  }

  /**
   * `{ event, fields }` is a warning that is logged later. A key `"name|alias"` is a command of the CLI, which released
   * versions declare as `{ name, aliases }`.
   */
  #addObjectLiteral(literal: ast.ObjectLiteralExpression): void {
    for (const { name: key } of literal.properties.filter(ast.isPropertyAssignment)) {
      const [command, ...others] = ast.isStringLiteral(key) ? key.text.split("|") : [];
      for (const alias of others) this.#names.add(`command-alias ${command} ${alias}`);
    }
    const field = (name: string): ast.Node | undefined =>
      literal.properties
        .filter(ast.isPropertyAssignment)
        .find((each) => ast.isIdentifier(each.name) && each.name.text === name)?.initializer;
    const [event, name, aliases] = ["event", "name", "aliases"].map(field);
    if (event !== undefined) this.#addEvent(event, field("fields"));
    if (name === undefined || !isText(name)) return;
    aliases?.forEachChild((alias) => {
      if (isText(alias)) this.#names.add(`command-alias ${name.text} ${alias.text}`);
    });
  }

  #addText(text: string): void {
    if (/^GYRE_[A-Z_]+$/.test(text)) this.#names.add(`environment ${text}`);
    if (/^gyre_[a-z_]*[a-z]$/.test(text)) this.#names.add(`metric ${text}`);
    if (STORED_NAMES.includes(text)) this.#names.add(`stored ${text}`);
  }
}

function isText(node: ast.Node): node is ast.Node & { readonly text: string } {
  return (
    ast.isStringLiteral(node) ||
    ast.isTemplateHead(node) ||
    ast.isTemplateMiddle(node) ||
    ast.isTemplateTail(node)
  );
}

/** A cheap filter: asking the compiler about every call would take minutes. */
function mayBeEvent(argument: ast.Node): boolean {
  if (ast.isConditionalExpression(argument)) return mayBeEvent(argument.whenTrue);
  if (ast.isIdentifier(argument)) return argument.text === "event";
  return ast.isStringLiteral(argument) && KEBAB_CASE.test(argument.text);
}

function calleeOf({ expression }: ast.CallExpression): string {
  const name = ast.isPropertyAccessExpression(expression) ? expression.name : expression;
  return ast.isIdentifier(name) ? name.text : "";
}
