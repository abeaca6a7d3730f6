/** The examples of docs/operations/rebalancing.md, typed one after another at a cluster that grows and shrinks by them. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { freeDevPort } from "../support/harness/dev-cluster.ts";
import { installGyre } from "../support/harness/installed-gyre.ts";
import { ask, until } from "../support/harness/requests.ts";
import { type Example, examplesOf, patternOf } from "./support/examples.ts";

const PAGE = readFileSync(new URL("../../docs/operations/rebalancing.md", import.meta.url), "utf8");
const KEYS = 300;

const directory = mkdtempSync(join(tmpdir(), "gyre-ring-"));
const running: ChildProcess[] = [];
/** What `gyre dev` has printed: the processes of the nodes are in it. */
const printed: string[] = [];
let port: number;

beforeAll(async () => {
  port = await freeDevPort(5);
  installGyre(directory);
});

afterAll(async () => {
  for (const child of running.toReversed()) {
    if (child.exitCode !== null || child.signalCode !== null) continue;
    child.kill("SIGINT");
    await once(child, "exit");
  }
  rmSync(directory, { recursive: true, force: true });
});

/** The page's ports are those of `gyre dev` unless told. */
function here(command: string): string {
  return command
    .replace("gyre dev --nodes", `gyre dev --port ${port} --nodes`)
    .replaceAll(/\b710([1-5])\b/g, (_, number: string) => String(port + Number(number) - 1));
}

function environment() {
  const path = `${directory}/bin:${process.env["PATH"]}`;
  return { ...process.env, GYRE_URL: `http://127.0.0.1:${port}`, PATH: path };
}

/** Resolves with what is still missing when it has ended, or when nothing is. It goes on running then. */
async function runUntilShown({ command, shown }: Example): Promise<readonly string[]> {
  const child = spawn("bash", ["-c", `exec ${here(command)}`], {
    cwd: directory,
    env: environment(),
    stdio: ["ignore", "pipe", "pipe"],
  });
  running.push(child);
  const missing = new Set(shown);
  await new Promise<void>((resolve) => {
    const read = (line: string): void => {
      printed.push(line);
      for (const each of missing) if (patternOf(each).test(line)) missing.delete(each);
      if (missing.size === 0) resolve();
    };
    createInterface({ input: child.stdout }).on("line", read);
    createInterface({ input: child.stderr }).on("line", read);
    child.once("exit", () => resolve());
  });
  return [...missing];
}

/** The machine that burns down, and the new one beside it. */
async function replaceSecond(): Promise<void> {
  expect(
    await runUntilShown({ command: "gyre dev --add", shown: ["It has its share of the data."] }),
  ).toEqual([]);
  const pid = printed.map((line) => /^node=2 .* pid=(\d+) ready/.exec(line)?.[1]).find(Boolean);
  process.kill(Number(pid), "SIGKILL");
  await until("node 2 to be missed", async () => {
    const { body } = await ask(`http://127.0.0.1:${port}/v1/cluster`);
    return body.toString().includes('"state":"down"') ? true : undefined;
  });
}

test("each example does and prints what the page says, and no key is lost", async () => {
  const examples = examplesOf(PAGE);
  expect(examples.length).toBeGreaterThan(5);
  for (const example of examples) {
    const { command, shown } = example;
    if (command.startsWith("gyre dev")) {
      expect([command, await runUntilShown(example)]).toEqual([command, []]);
      if (command.includes("--add")) continue;
      const items = Array.from({ length: KEYS }, (_, index) => `{"key":"k${index}","value":"v"}`);
      const input = items.join("\n");
      expect(spawnSync("gyre", ["import", "-"], { input, env: environment() }).status).toBe(0);
      continue;
    }
    if (command.includes("replace")) await replaceSecond();
    const { status, stdout, stderr } = spawnSync("bash", ["-c", here(command)], {
      cwd: directory,
      env: environment(),
      encoding: "utf8",
    });
    // It says how this very program is called: by its runtime and a path.
    const lines = `${stdout}${stderr}`
      .replaceAll(/(?<=: )\S+ .*(?=cluster apply)/g, "gyre ")
      .split("\n");
    const missing = shown.filter((line) => !lines.some((each) => patternOf(line).test(each)));
    const said = missing.length === 0 ? [] : lines;
    expect([command, status, missing, said]).toEqual([command, 0, [], []]);
  }
  const { stdout } = spawnSync("gyre", ["list", "--json"], {
    env: environment(),
    encoding: "utf8",
  });
  expect(stdout.trimEnd().split("\n")).toHaveLength(KEYS);
});
