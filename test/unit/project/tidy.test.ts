/** Project rules that neither the compiler nor the linter checks. `npm run layers` plants violations of them. */
import { describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, relative, resolve, sep } from "node:path";
import { transformSync } from "esbuild";
import { anchorsOf } from "../../support/anchors.ts";

const ROOT = resolve(import.meta.dirname, "../../..");
const NOT_OURS = new Set(["node_modules", ".git", ".cache", "dist", "data"]);
/** Other pages at the root, such as a NOTES.md, are somebody's private files. */
const PRIVATE_PAGE = /^(?!(?:README|CHANGELOG|CONTRIBUTING|SECURITY)\.md$)[^/]+\.md$/;

/** Paths relative to the root, with slashes, of all files that belong to the project. */
const FILES = walk(ROOT)
  .map((path) => relative(ROOT, path).split(sep).join("/"))
  .filter((path) => !PRIVATE_PAGE.test(path));
const SOURCES = FILES.filter((path) => /^src\/.*\.tsx?$/.test(path));
const TESTS = FILES.filter((path) => /^test\/.*\.ts$/.test(path));
const PAGES = FILES.filter((path) => path.endsWith(".md"));
const MANIFEST = JSON.parse(text("package.json"));
/** What only some checks install is in packages with their own lockfiles. */
const PACKAGES = FILES.filter((path) => /(?:^|\/)package\.json$/.test(path));
const LOCKS = PACKAGES.map((path) => path.replace(/\.json$/, "-lock.json"));

/**
 * The folders of each layer, and which others each may import. Files at the top level of a layer may import
 * any of its folders, but a folder may import those files only if it lists `TOP`.
 */
const TOP = "";
const DATA_PATH = ["replica", "messages", "routing", "values"] as const;
const PRIMITIVES = ["base", "collections", "encoding", "text"] as const;
const LAYER_FOLDERS: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  "src/core": {
    base: [],
    collections: [],
    encoding: ["base"],
    text: ["base"],
    access: PRIMITIVES,
    layout: [...PRIMITIVES, "access"],
    records: PRIMITIVES,
    intents: [...PRIMITIVES, "records"],
    atomic: [...PRIMITIVES, "records", "intents"],
    transactions: ["base", "intents", "atomic"],
    rebalance: [...PRIMITIVES, "layout"],
  },
  "src/storage": {
    contract: [],
    tables: ["contract"],
    repair: ["contract", "tables"],
    space: ["contract", "tables", "repair"],
    "read-ahead": ["contract", "tables"],
    sqlite: ["read-ahead", "contract", "tables", "repair", "space"],
    rows: ["contract", "tables", "repair"],
    values: ["contract"],
    trees: ["contract"],
    directory: ["contract", "tables", "repair", "space", "sqlite", "values"],
  },
  "src/cluster": {
    peers: [],
    members: ["peers"],
    time: ["members"],
    replicated: ["peers", "members"],
    layout: ["peers", "members"],
    settings: ["peers", "members", "layout", "replicated"],
    rebalance: ["peers", "members", "layout"],
    access: ["peers", "members", "layout", "replicated"],
    usage: ["peers", "members"],
  },
  "src/cluster/peers": {
    wire: [],
    auth: ["wire"],
    caller: ["wire", "auth"],
    queues: ["wire", "caller"],
    server: ["wire", "auth", "queues"],
  },
  "src/client": {
    contract: [],
    undici: ["contract"],
    transport: ["contract", "undici"],
    encoding: ["contract", "transport"],
    endpoints: ["contract", "transport"],
    calls: ["contract", "transport", "endpoints"],
    batching: ["contract", "transport", "encoding"],
    queue: ["contract", "undici", "transport", "batching"],
    coalesce: ["contract", "transport", "endpoints", "calls", "batching", "queue"],
    confinement: ["contract", "transport"],
    watch: ["contract", "transport", "encoding", "endpoints", "confinement"],
    cache: ["contract", "transport", "encoding", "confinement"],
    operations: ["contract", "transport", "encoding", "confinement", "watch", "cache"],
    routing: [
      "contract",
      "transport",
      "encoding",
      "endpoints",
      "calls",
      "confinement",
      "operations",
    ],
    coordination: ["contract", "transport", "operations"],
  },
  "src/replication": {
    replica: [],
    messages: ["replica"],
    routing: ["replica"],
    values: ["replica", "messages", "routing"],
    get: DATA_PATH,
    list: [...DATA_PATH, "get"],
    atomic: DATA_PATH,
    transactions: [...DATA_PATH, "atomic"],
    handoff: DATA_PATH,
    transfer: DATA_PATH,
    "anti-entropy": [...DATA_PATH, "transfer"],
    recovery: DATA_PATH,
    put: [...DATA_PATH, "get"],
    judge: [...DATA_PATH, "put"],
    counters: ["get", "put", "replica"],
    bulk: ["replica"],
    backup: [...DATA_PATH, "atomic", "get", "put", "bulk"],
    watch: [...DATA_PATH, "atomic", "get", "put"],
    reaping: [...DATA_PATH, "recovery"],
    rebalance: [...DATA_PATH, "transfer"],
  },
  "src/service": { admission: [], metering: [], machine: [TOP, "admission"], transactions: [TOP] },
  "src/http": {
    message: [],
    auth: ["message"],
    body: ["message"],
    response: ["message"],
    request: ["message", "body"],
    batch: ["message", "response", "request"],
    openapi: ["message"],
    routes: ["message", "auth", "body", "response", "request", "batch", "openapi"],
    cloudflare: ["message", "auth", "body", "response", "request", "batch", "openapi", "routes"],
    machine: ["message", "request", "routes", "cloudflare"],
  },
  "src/dashboard": {
    "app/model": [],
    "app/kit": ["app/model"],
    "app/keys": ["app/model", "app/kit"],
    "app/cluster": ["app/model", "app/kit"],
    "app/tokens": ["app/model", "app/kit"],
    "app/usage": ["app/model", "app/kit"],
    app: ["app/model", "app/kit", "app/keys", "app/cluster", "app/tokens", "app/usage"],
  },
  "src/program": { platform: [], text: ["platform"], remote: ["platform", "text"] },
  "src/backup": {
    repository: [],
    cluster: [],
    points: ["repository", "cluster"],
    restore: ["repository", "cluster", "points"],
  },
  "src/import": {
    formats: [],
    sources: ["formats"],
    load: ["formats", "sources"],
    export: ["formats"],
  },
  "src/setup": {},
  "src/machine": { channel: [], member: [], monitor: [], supervisor: [] },
  "src/cli": {
    kit: [],
    keys: ["kit"],
    import: ["kit"],
    backup: ["kit"],
    rebalance: ["kit"],
    nodes: ["kit", "rebalance"],
    doctor: ["kit", "rebalance"],
    quarantine: ["kit", "rebalance"],
    operate: ["kit"],
    bench: ["kit", "operate"],
    help: ["kit"],
  },
};
/** The folders of runtimes/, and which others each may import. The entry points above them may import all. */
const RUNTIME_FOLDERS: Readonly<Record<string, readonly string[]>> = {
  system: [],
  tls: ["system"],
  sqlite: ["system"],
  "http-server": ["system", "tls"],
  "peer-transport": ["system", "tls", "http-server"],
  startup: ["system", "tls", "sqlite", "http-server", "peer-transport"],
  embedded: ["startup", "system", "http-server"],
  testing: ["embedded", "startup", "system", "http-server"],
  machine: ["system", "http-server", "startup"],
  cli: ["system", "tls", "machine", "startup"],
};
/** Folders of the top layer. A test in any folder may cover their files. */
const TOP_LAYER_FOLDERS = ["config", "node", "offline"];

function walk(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    if (NOT_OURS.has(entry.name)) return [];
    const path = join(folder, entry.name);
    if (entry.isDirectory()) return walk(path);
    return entry.isFile() ? [path] : [];
  });
}

function text(path: string): string {
  return readFileSync(join(ROOT, path), "utf8");
}

/** The file's JavaScript, stripped of types, comments and string contents. */
function strippedCode(path: string): string {
  const { code } = transformSync(text(path), {
    loader: path.endsWith(".tsx") ? "tsx" : "ts",
    legalComments: "none",
    minifyWhitespace: true,
  });
  return code.replaceAll(/"(?:[^"\\\n]|\\.)*"/g, '""').replaceAll(/`(?:[^`\\]|\\.)*`/g, "``");
}

/** The project's files that a file imports, relative to the root. */
function importsOf(path: string): string[] {
  // The browser tests run the dashboard's source through its bundle.
  if (path === "src/dashboard/bundle.ts") return ["src/dashboard/app/main.tsx"];
  return [...text(path).matchAll(/from "(\.[^"]+)"|import\("(\.[^"]+)"\)/g)].map((match) =>
    join(dirname(path), match[1] ?? match[2] ?? "")
      .split(sep)
      .join("/"),
  );
}

/** A file's folder within a layer. A folder with its own entry in LAYER_FOLDERS includes its subfolders. */
function folderIn(layer: string, path: string): string {
  const folder = dirname(path).slice(layer.length + 1);
  const [first = ""] = folder.split("/");
  return `${layer}/${first}` in LAYER_FOLDERS ? first : folder;
}

/** The files and their transitive imports. */
function closure(files: readonly string[]): ReadonlySet<string> {
  const seen = new Set(files);
  for (const path of seen) {
    if (!FILES.includes(path)) continue;
    for (const imported of importsOf(path)) seen.add(imported);
  }
  return seen;
}

/** Every match of the pattern as `file:line: text`. */
function found(paths: readonly string[], pattern: RegExp): string[] {
  return paths.flatMap((path) =>
    text(path)
      .split("\n")
      .flatMap((line, index) =>
        pattern.test(line) ? [`${path}:${index + 1}: ${line.trim()}`] : [],
      ),
  );
}

describe("source", () => {
  test("each file with a branch, a loop or a return is reached by a test of its layer", () => {
    // scripts/check/coverage.ts measures how much of each file is covered.
    const reached = new Map<string, ReadonlySet<string>>();
    const reachedBy = (layer: string): ReadonlySet<string> => {
      const known = reached.get(layer);
      if (known !== undefined) return known;
      const kinds = `^test/unit/(?:${layer}|properties|contract)/|^test/unit/released/messages`;
      const files = closure(TESTS.filter((path) => new RegExp(kinds).test(path)));
      reached.set(layer, files);
      return files;
    };
    const untested = SOURCES.filter((path) => {
      const [, second = "", third] = path.split("/");
      const isTop = third === undefined || TOP_LAYER_FOLDERS.includes(second);
      return !reachedBy(isTop ? "[^/]+" : second).has(path);
    }).filter((path) => /\b(?:if|for|while|switch|return)\b|=>/.test(strippedCode(path)));
    expect(untested).toEqual([]);
  });

  test("folders of a layer import in one direction", () => {
    const wrong = Object.entries(LAYER_FOLDERS).flatMap(([layer, folders]) =>
      SOURCES.flatMap((path) => {
        const folder = folderIn(layer, path);
        if (!path.startsWith(`${layer}/`) || folder === "") return [];
        const allowed = folders[folder];
        if (allowed === undefined) return [`${path}: ${folder} is missing from LAYER_FOLDERS`];
        return importsOf(path)
          .filter((to) => to.startsWith(`${layer}/`))
          .filter((to) => ![folder, ...allowed].includes(folderIn(layer, to)))
          .map((to) => `${path} imports ${to}`);
      }),
    );
    expect(wrong).toEqual([]);
  });

  test("of the service's top-level files, only service.ts imports the folders that build on them", () => {
    const importers = SOURCES.filter((path) => dirname(path) === "src/service").filter((path) =>
      importsOf(path).some((to) => /^src\/service\/(?:machine|transactions)\//.test(to)),
    );
    expect(importers).toEqual(["src/service/service.ts"]);
  });

  test("folders of runtimes/ import in one direction", () => {
    const wrong = FILES.filter((path) => /^runtimes\/.+\/.+\.ts$/.test(path)).flatMap((path) => {
      const [, folder = ""] = path.split("/");
      const allowed = RUNTIME_FOLDERS[folder];
      if (allowed === undefined) return [`${path}: ${folder} is missing from RUNTIME_FOLDERS`];
      return importsOf(path)
        .filter((to) => to.startsWith("runtimes/"))
        .filter((to) => ![folder, ...allowed].includes(to.split("/")[1] ?? ""))
        .map((to) => `${path} imports ${to}`);
    });
    expect(wrong).toEqual([]);
  });

  test("shard owners are read from a compiled layout, which separates writers from readers", () => {
    const others = SOURCES.filter(
      (path) =>
        !/^src\/(?:(?:core|cluster)\/layout|core\/rebalance)\/|^src\/http\/routes\/cluster-routes\.ts$/.test(
          path,
        ),
    );
    expect(found(others, /\bassignments\b/)).toEqual([]);
  });

  test("the code of machines and members calls no process a sibling, except in released log events", () => {
    const code = FILES.filter((path) =>
      /^(?:runtimes|src\/(?:machine|cluster|config|(?:http|node)\/machine))\/.*\.ts$/.test(path),
    );
    expect(found(code, /^(?!.*"sibling-).*sibling/i)).toEqual([]);
  });

  test("no comment is wider than 120 columns: the formatter does not wrap them", () => {
    const source = FILES.filter((path) => /^(?:src|runtimes)\/.*\.tsx?$/.test(path));
    expect(found(source, /^(?=.{121})\s*(?:\/\/|\/?\*)/)).toEqual([]);
  });

  test("no power below runtimes/ except of literals: rounding differs between runtimes", () => {
    const deterministic = SOURCES.filter(
      (path) => !/^src\/(?:client|adapters|program|backup|import|setup|cli|dashboard)\//.test(path),
    );
    const powers = (path: string) => strippedCode(path).replaceAll(/\b\d+\*\*\d+/g, "");
    // Stripping all files takes seconds, and most have two asterisks only where a doc comment begins.
    const suspects = deterministic.filter((path) => /(?<!\/)\*\*/.test(text(path)));
    expect(suspects.filter((path) => powers(path).includes("**"))).toEqual([]);
  });

  test("every limit has a doc comment", () => {
    const bare = SOURCES.filter((path) => /(?:^|[/-])limits\.ts$/.test(path)).flatMap((path) => {
      const lines = text(path).split("\n");
      return lines.flatMap((line, index) =>
        /^export const \w+/.test(line) && !/\*\/\s*$/.test(lines[index - 1] ?? "")
          ? [`${path}:${index + 1}: ${line}`]
          : [],
      );
    });
    expect(bare).toEqual([]);
  });

  test("no type error is suppressed", () => {
    const code = FILES.filter((path) =>
      /^(?:src|runtimes|test|bench|scripts|bin)\/.*\.(?:tsx?|mjs)$/.test(path),
    );
    expect(found(code, /@ts-(?:ignore|expect-error|nocheck)\b/)).toEqual([]);
  });
});

describe("tests", () => {
  test("none is skipped or focused", () => {
    // Use skipIf where a runtime lacks a feature: it names the condition.
    expect(found(TESTS, /\b(?:describe|test|it)\.(?:only|skip|todo|failing)\(/)).toEqual([]);
  });

  test("none uses a matcher that only Bun has: it would fail later, on Node and Deno", () => {
    const bunOnly =
      /\.to(?:StartWith|EndWith|Include|Be(?:Within|Number|Integer|String|Boolean|True|False|Nil|Empty|Array|Object|Function|Positive|Negative)\w*|Contain(?:All|Any)?(?:Key|Value)s?)\(/;
    expect(found(TESTS, bunOnly)).toEqual([]);
  });

  test("none is retried", () => {
    expect(found(TESTS, /\bretry:\s*[1-9]/)).toEqual([]);
  });
});

describe("text", () => {
  const written = FILES.filter(
    (path) =>
      /\.(?:tsx?|css|mjs|md|json|ya?ml|service|sh)$/.test(path) && path !== "package-lock.json",
  );

  test("no to-do markers", () => {
    expect(
      found(written, new RegExp(`\\b(?:${["TO", "DO|FIX", "ME|X", "XX|HA", "CK"].join("")})\\b`)),
    ).toEqual([]);
  });

  test("no citations of documents outside the repository", () => {
    const absent = [
      /\b(?:design|api|style)(?:\.md)?[ :,]+(?:section |chapter )?\d/,
      /\bcounter-?examples? \d/i,
      /\b(?:reliability|ecosystem|mission|research)(?:\.md|\/| \d)/,
      /\bissue #?\d/i,
      /\bdecisions?(?: \d+\b|\/\d)/i,
    ];
    expect(absent.flatMap((pattern) => found(written, pattern))).toEqual([]);
  });

  test("no path of a developer's machine", () => {
    expect(
      found(
        written,
        new RegExp(`(?:^|[^\\w.])/(?:${["wo", "rk|ro", "ot|Us", "ers|ho", "me"].join("")})/`),
      ),
    ).toEqual([]);
  });

  test("links between pages resolve, headings included", () => {
    expect(PAGES.flatMap(brokenLinks)).toEqual([]);
  });

  test("pages that a message, an alert or a comment names exist, with their headings", () => {
    // These name invented pages, or those of another project.
    const exempt = [
      "scripts/build/bundled-components.mjs",
      "scripts/check/layers/tidiness.ts",
      "test/campaigns/evidence/history.test.ts",
    ];
    const citing = [...written, ...FILES.filter((path) => path.endsWith(".conf"))].filter(
      (path) => !path.endsWith(".md") && !exempt.includes(path),
    );
    const cited = citing.flatMap((file) =>
      [...text(file).matchAll(/\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)].map(
        ([link, path = "", heading]) => ({ written: `${file}: ${link}`, path, heading }),
      ),
    );
    expect(cited.length).toBeGreaterThan(150);
    expect(cited.filter(isBroken).map((link) => link.written)).toEqual([]);
  });

  test("files that a page names exist", () => {
    const whole = /^(?:src|runtimes|test|bench|scripts|bin|deploy|docs)\/[\w./-]+\.\w+$/;
    const short = /^(?:core|env|storage|cluster|replication|http|client|cli)\/[a-z0-9-]+$/;
    const exists = (name: string) =>
      whole.test(name) ? FILES.includes(name) : FILES.includes(`src/${name}.ts`);
    const missing = PAGES.filter((page) => page !== "CHANGELOG.md").flatMap((page) =>
      [...text(page).matchAll(/`([^`\n]+)`/g)]
        .map((match) => match[1] ?? "")
        .filter((name) => (whole.test(name) || short.test(name)) && !exists(name))
        .map((name) => `${page}: ${name}`),
    );
    expect(missing).toEqual([]);
  });

  test("every page can be reached from the README", () => {
    const seen = new Set<string>();
    const queue = ["README.md"];
    for (let page = queue.pop(); page !== undefined; page = queue.pop()) {
      if (seen.has(page)) continue;
      seen.add(page);
      queue.push(
        ...linksOf(page)
          .map((link) => link.path)
          .filter((path) => path.endsWith(".md") && existsSync(join(ROOT, path))),
      );
    }
    expect(PAGES.filter((page) => !seen.has(page))).toEqual([]);
  });
});

interface Link {
  readonly written: string;
  /** Relative to the root. */
  readonly path: string;
  readonly heading: string | undefined;
}

/** A page's links to project files. Ignores code spans and web URLs. */
function linksOf(page: string): Link[] {
  const prose = text(page)
    .replaceAll(/```[\s\S]*?```/g, "")
    .replaceAll(/`[^`\n]*`/g, "");
  return [...prose.matchAll(/\]\(([^)\s]+)\)/g)].flatMap((match) => {
    const written = match[1] ?? "";
    if (/^[a-z][a-z+.-]*:/.test(written)) return [];
    const [file = "", heading] = written.split("#");
    const path = file === "" ? page : join(dirname(page), file).split(sep).join("/");
    return [{ written, path, heading }];
  });
}

function isBroken({ path, heading }: Link): boolean {
  if (!existsSync(join(ROOT, path))) return true;
  return heading !== undefined && !anchorsOf(text(path)).includes(heading);
}

function brokenLinks(page: string): string[] {
  return linksOf(page)
    .filter(isBroken)
    .map(({ written }) => `${page}: ${written}`);
}

describe("dependencies", () => {
  const direct = PACKAGES.map((path) => JSON.parse(text(path))).flatMap((manifest) =>
    Object.entries<string>({ ...manifest.dependencies, ...manifest.devDependencies }),
  );

  test("each is pinned to one exact version", () => {
    expect(
      direct.filter(([, version]) => !/^(?:npm:\w+@)?\d+\.\d+\.\d+(?:-[\w.]+)?$/.test(version)),
    ).toEqual([]);
  });

  test("docs/development/dependencies.md names each", () => {
    const page = text("docs/development/dependencies.md");
    expect(direct.filter(([name]) => !page.includes(`\`${name}\``))).toEqual([]);
  });

  test("the lockfiles name no registry", () => {
    expect(
      found(
        LOCKS,
        /https?:\/\/(?!opencollective|github|tidelift|www\.|paypal|ko-fi|buymeacoffee|patreon|feross)[^"]*\.tgz/,
      ),
    ).toEqual([]);
    expect(found(LOCKS, /"resolved":/)).toEqual([]);
  });

  test.each(LOCKS)("%s lists optional packages of every platform", (lock) => {
    // If node_modules exists when npm writes the lockfile, it omits other platforms' packages, and `npm ci` then fails.
    const packages: Record<string, { optionalDependencies?: Record<string, string> }> = JSON.parse(
      text(lock),
    ).packages;
    const missing = Object.entries(packages).flatMap(([path, entry]) =>
      Object.keys(entry.optionalDependencies ?? {}).filter(
        (name) =>
          packages[`node_modules/${name}`] === undefined &&
          packages[`${path}/node_modules/${name}`] === undefined,
      ),
    );
    expect(missing).toEqual([]);
  });

  test("every script of package.json exists", () => {
    const scripts: Record<string, string> = MANIFEST.scripts;
    const missing = Object.values(scripts)
      .flatMap((command) =>
        [...command.matchAll(/ (\S+\.(?:ts|[cm]js))\b/g)].map((match) => match[1] ?? ""),
      )
      .concat(Object.values<string>(MANIFEST.bin ?? {}))
      .filter((path) => !existsSync(join(ROOT, path)));
    expect(missing).toEqual([]);
  });
});

// The optimizing compiler of Bun 1.3 and 1.4 may keep the result of `a ? 1.5 : this.#b` as a float, and lose a null.
test("no branch of a conditional expression is a private field that is a number or nothing", () => {
  const found = FILES.filter((path) => /^(src|runtimes)\/.*\.ts$/.test(path)).flatMap((path) => {
    const code = text(path);
    const fields = code.match(/#\w+(?=: number \| (?:null|undefined)|\?: number)/g) ?? [];
    const isBranch = (field: string) => new RegExp(`\\s[?:] this\\.${field}\\s*[:;,)]`).test(code);
    return fields.filter(isBranch).map((field) => `${path}: ${field}`);
  });
  expect(found).toEqual([]);
});
