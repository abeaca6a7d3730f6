/** The bundle that the package, the image and `npm start` run: its stack traces, and when it is built again. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { writeEmbeddedScript, writeEntryPoints } from "../../scripts/build/bundle.mjs";
import { RUNTIMES } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";

const ROOT = resolve(import.meta.dirname, "../..");
/** A URL and a regular expression each write this name in their own way. */
const folder = mkdtempSync(join(tmpdir(), "gyre bundle (é)-"));

afterAll(() => rmSync(folder, { recursive: true, force: true }));

function run(runtime: string, ...args: string[]) {
  const flags = runtime === "deno" ? ["run", "-A"] : [];
  return spawnSync(join(ROOT, "node_modules/.bin", runtime), [...flags, ...args], {
    encoding: "utf8",
    timeout: 120_000,
  });
}

describe("a bug in a bundle", () => {
  const entryOf = (runtime: string) => join(folder, "dist/runtimes", `${runtime}.js`);
  let inNode = "";
  let inCommand = "";

  /** Adds a bug that strikes after `file` has loaded, and returns its position. The bundler joins its two lines. */
  function plant(file: string, schedule: string): string {
    const path = join(folder, file);
    const line = readFileSync(path, "utf8").split("\n").length + 1;
    appendFileSync(path, `${schedule}(() => Promise.reject(\nnew Error("planted")));\n`);
    return `${file}:${line}`;
  }

  beforeAll(() => {
    for (const name of ["package.json", "src", "runtimes"])
      cpSync(join(ROOT, name), join(folder, name), { recursive: true });
    symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
    inNode = plant("runtimes/startup/run-node.ts", "setTimeout");
    inCommand = plant("src/cli/operate/status.ts", "queueMicrotask");
    writeEntryPoints(folder, folder);
  });

  test.each([...RUNTIMES])("is logged with its source file and line on %s", async (runtime) => {
    const [client, peer] = await freePorts(2);
    const { status, stderr } = run(
      ...[runtime, entryOf(runtime), "serve", "--data", join(folder, `data-${runtime}`)],
      ...["--listen", `127.0.0.1:${client}`, "--peer-listen", `127.0.0.1:${peer}`],
    );
    const { event, error } = JSON.parse(stderr.trimEnd().split("\n").at(-1) ?? "");
    expect([status, event]).toEqual([1, "unhandled-rejection"]);
    expect(error).toMatch(new RegExp(`^Error: planted\n.*[ (]${inNode}\\b`));
  });

  test.each([...RUNTIMES])(
    "ends a command with its source file and line on %s",
    async (runtime) => {
      const [port] = await freePorts(1);
      const url = `http://127.0.0.1:${port}`;
      const { status, stderr } = run(runtime, entryOf(runtime), "status", "--url", url);
      expect(status).toBe(1);
      expect(stderr).toMatch(new RegExp(`^Error: planted\n.*[ (]${inCommand}\\b`));
    },
  );

  test("does not touch a command that has no need of its module", () => {
    const { status, stderr } = run("node", entryOf("node"), "get", "--help");
    expect([status, stderr]).toEqual([0, ""]);
  });

  test("detaches a buffer before V8 has compiled code that assumes that none ever is", () => {
    const { stdout } = run("node", "--trace-protector-invalidation", entryOf("node"), "--version");
    expect(stdout).toContain("ArrayBufferDetaching");
  });

  test("has its source file and line in the form for the Node executable too", async () => {
    const file = join(folder, "gyre.mjs");
    writeEmbeddedScript(folder, file);
    const [port] = await freePorts(1);
    const { stderr } = run("node", file, "status", "--url", `http://127.0.0.1:${port}`);
    expect(stderr).toMatch(new RegExp(`^Error: planted\n.*${inCommand}\\b`));
  });
});

describe("the bundle of a checkout", () => {
  const bundle = (...args: string[]) =>
    run("node", join(ROOT, "scripts/build/print-bundle.ts"), ...args);

  function checkoutWith(source: string): string {
    const root = join(folder, "small");
    for (const name of ["src", "runtimes"]) mkdirSync(join(root, name), { recursive: true });
    for (const runtime of RUNTIMES)
      writeFileSync(join(root, `runtimes/${runtime}.ts`), 'import "../src/main.ts";\n');
    writeFileSync(join(root, "package.json"), "{}");
    writeFileSync(join(root, "src/main.ts"), source);
    return root;
  }

  test("is reused until a source changes", () => {
    const root = checkoutWith("console.log('one');");
    const first = bundle(root).stdout.trimEnd();
    const { ino, mtimeMs } = statSync(first);
    expect(run("node", first).stdout).toBe("one\n");
    expect(statSync(bundle(root).stdout.trimEnd())).toMatchObject({ ino, mtimeMs });
    const second = bundle(checkoutWith("console.log('two');")).stdout.trimEnd();
    expect(run("node", second).stdout).toBe("two\n");
  });

  test("is not replaced by an older one if the sources are broken", () => {
    expect(bundle(checkoutWith("console.log('one');")).status).toBe(0);
    const { status, stdout, stderr } = bundle(checkoutWith("console.log("));
    expect([status, stdout]).toEqual([1, ""]);
    expect(stderr).toContain("src/main.ts:1");
  });

  test("is refused for a folder that is no checkout", () => {
    const { status, stderr } = bundle(join(folder, "nothing"));
    expect([status, stderr]).toEqual([2, expect.stringContaining("want one checkout")]);
  });
});
