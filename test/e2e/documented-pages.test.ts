/**
 * Runs the examples of every page against a `gyre dev` cluster, in one shell per page. stubs.ts lists the programs
 * that are stubbed. docs/reference/cli.md also shows command output, which documented-commands.test.ts compares.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { withSources } from "../support/entry-points.ts";
import { DevCluster, freeDevPort } from "../support/harness/dev-cluster.ts";
import { installGyre } from "../support/harness/installed-gyre.ts";
import { ON_MACHINES } from "../support/harness/production-page.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { examplesOf } from "./support/examples.ts";
import { faultsOf, installStubs } from "./support/stubs.ts";

const ROOT = resolve(import.meta.dirname, "../..");
const PINNED = join(ROOT, "node_modules/.bin");
const PAGES = [
  ...readdirSync(ROOT),
  ...["deploy", "docs"].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" }).map(
      (name) => `${folder}/${name}`,
    ),
  ),
]
  .filter((name) => name.endsWith(".md"))
  // The pages share a cluster, and each runtime lists a directory in another order.
  .toSorted()
  // It needs third-party packages, so `npm run campaign -- conformance` runs it.
  .filter((name) => name !== "docs/guides/cloudflare.md")
  // example-app.edge.test.ts runs their commands, and documented-programs.test.ts the programs of the second.
  .filter((name) => !["docs/guides/recipes.md", "docs/guides/platforms.md"].includes(name))
  // package.test.ts runs its examples, in each test runner.
  .filter((name) => name !== "docs/guides/testing.md");
/** Programs that the examples need and that may not be installed. */
const TOOLS = spawnSync("bash", ["-c", "command -v curl jq openssl"], { encoding: "utf8" })
  .stdout.trim()
  .split("\n");

interface Block {
  readonly language: string;
  readonly text: string;
}

function blocksOf(page: string): readonly Block[] {
  const text = readFileSync(join(ROOT, page), "utf8");
  return [...text.matchAll(/^```(\w*)\n([\s\S]*?)^```$/gm)].map(
    ([, language = "", block = ""]) => ({ language, text: block }),
  );
}

function textIn(page: string, ...languages: readonly string[]): string {
  const blocks = blocksOf(page)
    .filter(({ language }) => languages.includes(language))
    // `npm run campaign -- setup` runs these, on machines of their own.
    .filter(({ text }) => !ON_MACHINES.test(text));
  return blocks.map(({ text }) => text).join("");
}

/** Expected output of the last command, for pages whose examples build on each other. */
const ENDINGS: Readonly<Record<string, string>> = {
  "docs/guides/consistency.md": "milk, bread, eggs",
};

const directory = mkdtempSync(join(tmpdir(), "gyre-pages-"));
const faults = join(directory, "faults");
const calls = join(directory, "calls");
/** Replaces the file system root in the examples. */
const system = join(directory, "system");
let cluster: DevCluster;

beforeAll(async () => {
  const port = await freeDevPort(3);
  const data = join(directory, "cluster");
  cluster = new DevCluster({ runtime: E2E_RUNTIME, data, port, nodes: 3 });
  await cluster.start();
  installGyre(directory);
  installStubs(join(directory, "bin"), calls);
  writeFileSync(join(directory, "bin/curl"), watchedCurl(), { mode: 0o755 });
  writeFileSync(join(directory, "documents.json"), '[{"key":"a","value":{"any":"JSON"}}]');
  writeFileSync(join(directory, "photo.jpg"), "a photo");
  const folders = [
    ...["etc/bash_completion.d", "etc/systemd/system", "etc/nginx/conf.d", "etc/caddy"],
    ...["etc/gyre", "usr/local/bin", "var/lib/gyre"],
  ];
  for (const folder of folders) mkdirSync(join(system, folder), { recursive: true });
  // Placeholders for the executable, and for the certificate of a block that does not run here.
  for (const name of ["gyre-0-node-linux-x64", "fullchain.pem"])
    writeFileSync(join(directory, name), "");
});
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
});

/**
 * A curl wrapper that records unexpected statuses and contacts only this test's nodes. It also maps the ports 7101 to
 * 7106, which a script may loop over, to those nodes.
 */
function watchedCurl(): string {
  const urls = cluster.nodes.map(({ url }) => url);
  return `#!/bin/bash
urls=(${urls.join(" ")})
words=()
for word in "$@"; do
  if [[ "$word" =~ ^http://127\\.0\\.0\\.1:710([1-6])/ ]]; then
    word="\${urls[(BASH_REMATCH[1] - 1) % 3]}/\${word#http://*/}"
  fi
  case "$word" in
    ${urls.map((url) => `${url}/*`).join("|")}) ;;
    http://* | https://*) echo "elsewhere: $word" >> '${faults}'; exit 7 ;;
  esac
  words+=("$word")
done
'${TOOLS[0]}' --silent --noproxy '*' --write-out '%{stderr}\\n%{http_code}' "\${words[@]}" 2> '${faults}.curl'
status=$(tail -n 1 '${faults}.curl')
[[ "$status" == \${WANTED:-@(2??|300)} ]] || echo "$status for curl $*" >> '${faults}'
`;
}

/** A command that leaves a namespace as an interrupted restore does. */
function closing(name: string): string {
  const headers = `-H 'Gyre-Restore: ${"a".repeat(32)}' -H 'Content-Type: application/json'`;
  return `curl -X PUT ${headers} -d '{"restoring":true}' ${cluster.node(1).url}/v1/namespaces/${name}`;
}

/**
 * Points a script at this test's addresses and files, and stubs commands that run until they are stopped. A curl
 * comment that starts with a status code sets the expected status. The README's clone is left out, since its URL is a
 * placeholder.
 */
function here(script: string): string {
  const urlOf = (number: number) => cluster.node(number).url;
  return script
    .replaceAll(/http:\/\/127\.0\.0\.1:710([123])/g, (_, number) => urlOf(Number(number)))
    .replaceAll("http://127.0.0.1:7070", urlOf(1))
    .replaceAll(/^git clone URL .*$/gm, "")
    .replaceAll("npx gyre ", "gyre ")
    .replaceAll("-g gyre-https", '-g "$(id -g)"')
    .replaceAll("https://gyre.example", urlOf(1))
    .replaceAll(/^gyre (?=serve|dev)/gm, "gyre-until-stopped ")
    .replaceAll(/^gyre (?=.* s3:\/\/)/gm, "gyre-with-a-bucket ")
    .replaceAll("-o gyre-backup", '-o "$(id -u)"')
    .replaceAll(/^(?:\.\/)?gyre (?=setup)/gm, "gyre-as-root ")
    .replaceAll(/^gyre (?=token)/gm, "gyre-with-secrets ")
    .replaceAll(
      /^gyre namespace abandon-restore (\S+)/gm,
      (line, name) => `${closing(name)}\n${line}`,
    )
    .replaceAll(/^npx (.*)$/gm, `(cd '${ROOT}' && $1)`)
    .replaceAll(/(?<=\s)(?:deploy|runtimes)\//g, `${ROOT}/$&`)
    .replaceAll(/(?<=[\s=])\/(?=(?:etc|mnt|usr|var)\/)/g, `${system}/`)
    .replaceAll(/^(gyre completions \w+) > .*$/gm, "$1")
    .replaceAll(/^curl .* # (\d{3})\b.*$/gm, (line, status) => `WANTED=${status} ${line}`);
}

function run(...command: readonly [string, ...string[]]) {
  const [program, ...words] = command;
  return spawnSync(program, words, {
    cwd: directory,
    encoding: "utf8",
    env: {
      ...process.env,
      GYRE_URL: cluster.node(1).url,
      PATH: `${directory}/bin:${PINNED}:${process.env["PATH"]}`,
    },
    stdio: ["ignore", "pipe", "pipe"],
  });
}

describe.skipIf(TOOLS.length < 3)("the examples of", () => {
  for (const page of PAGES.filter((each) => textIn(each, "sh") !== "")) {
    // These need a source to import from, so moving-in.test.ts runs them.
    if (page.startsWith("docs/guides/moving-in/")) continue;
    // The steps for systemd use Linux-only options of install, chown and sed.
    const needsLinux = /^deploy\/|\/(?:production|systemd|security)\.md$/.test(page);
    test.skipIf(needsLinux && process.platform !== "linux")(page, () => {
      for (const file of [faults, calls]) rmSync(file, { force: true });
      const script = here(textIn(page, "sh"));
      const { status, stdout, stderr } = run("bash", "-O", "expand_aliases", "-euc", script);
      const found = existsSync(faults) ? readFileSync(faults, "utf8") : "";
      expect({ status, found, stderr: status === 0 ? "" : stderr }).toEqual({
        status: 0,
        found: "",
        stderr: "",
      });
      expect(faultsOf(calls)).toEqual([]);
      expect(stdout.endsWith(ENDINGS[page] ?? "")).toBe(true);
    });
  }
});

/** The key that a page's program writes, and the sorted words of its value. */
const LEFT: Readonly<Record<string, readonly [string, string]>> = {
  "README.md": ["greeting", "hello"],
  "docs/reference/api.md": ["cart:7", '{"items":2}'],
  "docs/guides/consistency.md": ["list", "bread eggs milk"],
};

/** documented-programs.test.ts or `npm run campaign -- conformance` runs the programs of these pages. */
const MANY_PROGRAMS = [
  "docs/guides/adapters.md",
  "docs/guides/atomic.md",
  "docs/guides/client.md",
  "docs/guides/other-stores.md",
  "docs/guides/transactions.md",
  "docs/guides/watch.md",
  "docs/reference/client.md",
];

/** Gives an embedded node its own cluster. In the shared one, it would remain as a member that is down. */
async function nodeHere(program: string): Promise<string> {
  const port = await freeDevPort(1);
  return `${program
    .replace("/var/lib/shop/gyre", join(directory, "inside"))
    .replace("/etc/gyre/cluster-secret", join(directory, "cluster/cluster-secret"))
    .replace("10.0.0.1:7071", `127.0.0.1:${port}`)
    .replace(/^ *join: .*\n/m, "")}
await node.close();`;
}

describe.skipIf(TOOLS.length < 3)("the JavaScript of", () => {
  const pages = PAGES.filter((page) => textIn(page, "js", "ts") !== "")
    // Its first token would lock the other pages out of the cluster, so tokens.test.ts runs it on a separate node.
    .filter((page) => page !== "docs/operations/security.md");
  test.each(pages.filter((page) => !MANY_PROGRAMS.includes(page)))("%s", async (page) => {
    const written = textIn(page, "js", "ts");
    const program = here(written.includes("createNode") ? await nodeHere(written) : written);
    writeFileSync(join(directory, "page.ts"), withSources(program));
    const { status, stderr } = run(join(PINNED, "node"), "page.ts");
    expect({ status, stderr }).toEqual({ status: 0, stderr: "" });
    const [key = "", words] = LEFT[page] ?? [];
    const left = run("gyre", "get", key, "--conflict", "siblings").stdout;
    expect(left.split(", ").toSorted().join(" ")).toBe(words ?? "");
  });
});

// This kills a node of the shared cluster, so it must come after the other examples.
test.skipIf(TOOLS.length < 3)("the README's example prints what it shows, with eu killed", () => {
  rmSync(faults, { force: true });
  const examples = examplesOf(readFileSync(join(ROOT, "README.md"), "utf8"));
  expect(examples.length).toBeGreaterThan(2);
  for (const { command, shown } of examples) {
    // The page's pids are not this cluster's. Here node 1 is all of eu.
    if (command.startsWith("kill ")) cluster.kill(1);
    else expect(run("bash", "-euc", here(command)).stdout).toBe(shown.join("\n"));
  }
  expect(existsSync(faults) ? readFileSync(faults, "utf8") : "").toBe("");
});

/** The test above, documented-commands.test.ts and documented-ring.test.ts run the examples with a `$` prompt. */
const TYPED = ["README.md", "docs/reference/cli.md", "docs/operations/rebalancing.md"];

test("every documented command is in a block that a test runs", () => {
  const command = /^ *(?:\$ )?(?:curl|gyre|npx|npm|node|bun|deno|docker|kubectl|helm|systemctl) /m;
  const unseen = PAGES.flatMap((page) => {
    const blocks = blocksOf(page).filter(({ language, text }) => {
      if (language === "" && TYPED.includes(page) && text.startsWith("$ ")) return false;
      return !["sh", "js", "ts"].includes(language) && command.test(text);
    });
    const text = readFileSync(join(ROOT, page), "utf8").replaceAll(/^```[\s\S]*?^```$/gm, "");
    const indented = (text.match(/^ {4}\S.*$/gm) ?? []).filter((line) => command.test(line));
    return [...blocks.map((block) => block.text), ...indented].map((each) => `${page}: ${each}`);
  });
  expect(unseen).toEqual([]);
});
