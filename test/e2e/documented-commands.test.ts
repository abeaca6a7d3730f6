/** The examples of docs/reference/cli.md and of `--help`, typed into a shell as they stand there, at a cluster of `gyre dev`. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chownSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { createFakePlatform } from "../support/cli-platform.ts";
import { DevCluster, freeDevPort, isAlive } from "../support/harness/dev-cluster.ts";
import { installGyre } from "../support/harness/installed-gyre.ts";
import { freePorts } from "../support/harness/ports.ts";
import { ask, type ClusterView, jsonOf, until } from "../support/harness/requests.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { type Example, examplesOf, patternOf } from "./support/examples.ts";

const DOCUMENT = readFileSync(new URL("../../docs/reference/cli.md", import.meta.url), "utf8");
const RUNS_UNTIL_STOPPED = /^gyre (?:serve|dev|watch(?!.*--until-synced))\b/;

async function helpOf(...command: string[]): Promise<string> {
  const platform = createFakePlatform();
  await platform.run("help", ...command);
  return platform.outText();
}

/** Of every command, in the order in which the help names them. */
async function examplesOfHelp(): Promise<readonly string[]> {
  const namesIn = (help: string) =>
    [...help.matchAll(/^ {2}([a-z]+) {2,}/gm)].map((match) => match[1] ?? "");
  const commands: string[] = [];
  for (const name of namesIn(await helpOf())) {
    const own = await helpOf(name);
    const isGroup = own.includes(`USAGE  gyre ${name} <command>`);
    const pages = isGroup ? namesIn(own).map((each) => helpOf(name, each)) : [own];
    for (const page of pages) {
      const [, block = ""] = /^EXAMPLES\n((?: {2}.*\n)+)/m.exec(await page) ?? [];
      commands.push(...block.split("\n").flatMap((line) => line.trim() || []));
    }
  }
  return commands;
}

/** documented-ring.test.ts has a cluster whose nodes may go. */
const CHANGES_THE_RING = /^gyre cluster (?:apply|force|leave|remove|replace|plan --)/;
const HELP_EXAMPLES = (await examplesOfHelp()).filter((one) => !CHANGES_THE_RING.test(one));

const directory = mkdtempSync(join(tmpdir(), "gyre-documented-"));
let cluster: DevCluster;
let url = "";
/** What the last `gyre backup` wrote. */
let backup = "";

beforeAll(async () => {
  const port = await freeDevPort(3);
  const data = join(directory, "cluster");
  cluster = new DevCluster({ runtime: E2E_RUNTIME, data, port, nodes: 3 });
  await cluster.start();
  url = cluster.node(1).url;
  await until("the trees to be built", async () => {
    const view = jsonOf<{ antiEntropy: { trees: string } }>(await ask(`${url}/v1/cluster`));
    return view.antiEntropy.trees === "built" ? true : undefined;
  });
  installGyre(directory);
  // As on a server, root restores into a directory of the node's user.
  mkdirSync(join(directory, "restored"));
  if (process.geteuid?.() === 0) chownSync(join(directory, "restored"), 4321, 4321);
  writeFileSync(join(directory, "photo.png"), Uint8Array.of(0x89, 0x50, 0x4e, 0x47));
  writeFileSync(join(directory, "packages.ndjson"), '{"key":"user/1","value":"ann"}\n');
});
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
});

/** Addresses and directories of a production machine are those of the test. */
function here(command: string): string {
  const isRestore = command.startsWith("gyre restore");
  return command
    .replace("http://10.0.0.1:7070", url)
    .replace("/mnt/backups", join(directory, "backups"))
    .replace(/\/mnt\/backup-\d+/, backup)
    .replaceAll("/var/lib/gyre", join(directory, isRestore ? "restored" : "cluster/3"));
}

function environment(more: Readonly<Record<string, string>> = {}) {
  const path = `${directory}/bin:${process.env["PATH"]}`;
  return { ...process.env, GYRE_URL: url, PATH: path, ...more };
}

async function run(command: string) {
  if (command.startsWith("gyre verify /")) await killThird();
  const { status, stdout, stderr } = spawnSync("bash", ["-c", here(command)], {
    cwd: directory,
    encoding: "utf8",
    env: environment(),
    stdio: ["ignore", "pipe", "pipe"],
  });
  if (command.startsWith("gyre backup")) backup = stdout.split(":")[0] ?? "";
  // Behind a wrapper script, the program does not know its name, and suggests commands by its path.
  const output = `${stdout}${stderr}`.replaceAll(/^( +)\S.* \S*runtimes\/\w+\.[jt]s /gm, "$1gyre ");
  return { status, lines: output.trimEnd().split("\n") };
}

/** Its directory is then that of a node which did not stop in order. */
async function killThird(): Promise<void> {
  const { pid } = cluster.node(3);
  cluster.kill(3);
  await until("node 3 to be gone", () => (isAlive(pid) ? undefined : true));
}

/** On free ports, until all of `shown` was printed; then Ctrl-C. */
async function runUntilShown({ command, shown }: Example) {
  const [client, peer] = await freePorts(2);
  const addresses = { GYRE_LISTEN: `127.0.0.1:${client}`, GYRE_PEER_LISTEN: `127.0.0.1:${peer}` };
  const typed = command
    .replace("/var/lib/gyre", join(directory, "served"))
    .replace(/^gyre dev\b/, `$& --port ${await freeDevPort(6)}`);
  const child = spawn("bash", ["-c", `exec ${typed}`], {
    cwd: directory,
    env: environment({ ...addresses, GYRE_LOG_FORMAT: "text" }),
    stdio: ["ignore", "pipe", "pipe"],
  });
  const ended = once(child, "exit");
  const missing = new Set(shown);
  const lines: string[] = [];
  const read = async (line: string): Promise<void> => {
    lines.push(line);
    const wasMissing = missing.size > 0;
    for (const each of missing) if (patternOf(each).test(line)) missing.delete(each);
    if (!wasMissing || missing.size > 0) return;
    // A node says that it listens just before it waits for signals: whoever answers does both.
    if (command.startsWith("gyre serve")) await ask(`http://127.0.0.1:${client}/livez`);
    child.kill("SIGINT");
  };
  createInterface({ input: child.stdout }).on("line", read);
  createInterface({ input: child.stderr }).on("line", read);
  const [status] = await ended;
  return { status, missing: [...missing], lines: missing.size === 0 ? [] : lines };
}

describe("docs/reference/cli.md", () => {
  const all = examplesOf(DOCUMENT);
  const examples = all.filter(({ command }) => !RUNS_UNTIL_STOPPED.test(command));

  test("has examples", () => {
    expect(examples.length).toBeGreaterThan(20);
  });

  for (const example of all.filter((each) => !examples.includes(each))) {
    test(example.command, async () => {
      expect(await runUntilShown(example)).toEqual({ status: 0, missing: [], lines: [] });
    });
  }

  for (const { command, shown } of examples) {
    test(command, async () => {
      const isRefused = shown[0]?.startsWith("gyre ") === true;
      const { status, lines } = await run(command);
      expect({ status, lines }).toEqual({ status: isRefused ? 1 : 0, lines: expect.any(Array) });
      const wanted = shown.length === 0 ? [""] : shown;
      // A watch may repeat an event.
      expect(command.startsWith("gyre watch") ? new Set(lines).size : lines.length).toBe(
        wanted.length,
      );
      // The order of replicas and nodes is that of their ids.
      const missing = wanted.filter((line) => !lines.some((each) => patternOf(line).test(each)));
      expect({ missing, lines: missing.length === 0 ? [] : lines }).toEqual({
        missing: [],
        lines: [],
      });
    });
  }
});

describe("the examples of --help", () => {
  // The reference page's `gyre verify` leaves node 3 down, and `gyre status --check` needs every node.
  beforeAll(async () => {
    if (!isAlive(cluster.node(3).pid)) await cluster.restart(3);
    await until("all nodes to be up", async () => {
      const { nodes } = jsonOf<ClusterView>(await ask(`${url}/v1/cluster`));
      return nodes.every(({ state }) => state === "up") ? true : undefined;
    });
  });

  test("are there", () => {
    expect(HELP_EXAMPLES.length).toBeGreaterThan(12);
  });

  // The first token would close the cluster for all others: tokens.test.ts has these at a cluster of its own.
  // Those with a bucket need an S3 server: `npm run campaign -- s3`.
  // `gyre setup` would change this machine: `npm run campaign -- setup` runs it on machines of its own.
  const elsewhere = /^gyre (?:token|setup)| s3:\/\//;
  for (const command of HELP_EXAMPLES.filter((each) => !elsewhere.test(each))) {
    test(command, async () => {
      if (command.includes("--policy n=2")) await run("gyre namespace create twice --policy n=2");
      if (command.startsWith("gyre get photo")) await run("gyre put photo x");
      const { status, lines } = RUNS_UNTIL_STOPPED.test(command)
        ? await runUntilShown({ command, shown: ["watching ..."] })
        : await run(command);
      expect({ status, lines }).toEqual({ status: 0, lines: expect.any(Array) });
    });
  }
});
