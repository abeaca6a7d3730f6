/** Packs gyre-client and installs its tarball: alone, and beside gyre, as in an application's tests. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import { buildSync, transformSync } from "esbuild";
import { createTestStore, type TestStore } from "../../runtimes/testing.ts";
import { startWorker } from "../support/harness/workerd.ts";
import { testCertificate } from "../support/https.ts";
import { APPLICATION, TYPED, WITH_TEST_STORE, WORKER, WORKS } from "./client-package/programs.ts";
import { CLIENT_TARBALL } from "./support/released-files.ts";

const ROOT = resolve(import.meta.dirname, "../..");
/** A runtime, and the extension of its program. Without `require(esm)`, Node loads the CommonJS build, as Jest does. */
const LOADERS = [
  ["node", "mjs"],
  ["node --no-experimental-require-module", "cjs"],
  ["bun", "mjs"],
  ["deno run -A", "mjs"],
] as const;

const folder = mkdtempSync(join(tmpdir(), "gyre-client-package-"));
const alone = join(folder, "alone");
const both = join(folder, "both");
const installed = join(alone, "node_modules/gyre-client");
let store: TestStore;

/** Resolves with the output. It must not block, because the store serves from this process. */
async function run(cwd: string, command: string, ...args: string[]): Promise<string> {
  const [program = "", ...flags] = command.split(" ");
  const PATH = `${ROOT}/node_modules/.bin:${process.env["PATH"]}`;
  const env = { ...process.env, PATH, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" };
  const options = { cwd, env, timeout: 150_000 };
  return (await promisify(execFile)(program, [...flags, ...args], options)).stdout;
}

function writeInBothFormats(path: string, source: string): void {
  writeFileSync(`${path}.mjs`, source);
  writeFileSync(`${path}.cjs`, transformSync(source, { format: "cjs" }).code);
}

beforeAll(async () => {
  await run(ROOT, "node scripts/build/pack-client.mjs", folder);
  mkdirSync(alone);
  writeFileSync(join(alone, "package.json"), '{ "private": true }');
  await run(alone, "npm install --offline --no-audit --no-fund", join(folder, CLIENT_TARBALL));
  cpSync(alone, both, { recursive: true });
  // Packing has built dist/. package.test.ts installs the tarball of gyre, which takes much longer.
  symlinkSync(ROOT, join(both, "node_modules/gyre"));
  writeFileSync(join(alone, "application.mjs"), APPLICATION);
  writeInBothFormats(
    join(alone, "main"),
    `${APPLICATION}run(...process.argv.slice(2)).then(console.log);`,
  );
  writeInBothFormats(join(both, "test"), WITH_TEST_STORE);
  store = await createTestStore({ namespaces: { exact: { kind: "atomic" } } });
});

afterAll(async () => {
  await store?.close();
  rmSync(folder, { recursive: true, force: true });
});

describe("gyre-client alone", () => {
  const manifest = () => JSON.parse(readFileSync(join(installed, "package.json"), "utf8"));
  const namesIn = (path: string) =>
    readdirSync(path)
      .filter((name) => !name.startsWith("."))
      .sort();

  test("has no dependency, no script and no server", () => {
    expect(Object.keys(manifest()).filter((key) => /dependencies|scripts|bin/i.test(key))).toEqual(
      [],
    );
    expect(namesIn(join(alone, "node_modules"))).toEqual(["gyre-client"]);
    expect(namesIn(installed)).toEqual(["LICENSE", "README.md", "dist", "package.json"]);
    expect(namesIn(join(installed, "dist"))).toEqual(["commonjs", "src"]);
    expect(namesIn(join(installed, "dist/src"))).toEqual(["adapters", "client", "core"]);
  });

  test("has each export in its README, and in the application of these tests", () => {
    const readme = readFileSync(join(installed, "README.md"), "utf8");
    const names = Object.keys(manifest().exports)
      .filter((path) => path !== "./package.json")
      .map((path) => `gyre-client${path.slice(1)}`);
    expect(names.filter((name) => !readme.includes(`\n| \`${name}\` `))).toEqual([]);
    expect(names.filter((name) => !APPLICATION.includes(`"${name}"`))).toEqual([]);
  });

  test.each(LOADERS)("works on %s", async (runtime, extension) => {
    const output = await run(alone, runtime, `main.${extension}`, await store.listen(), runtime);
    expect(output).toBe(`${WORKS}\n`);
  });

  test("works in workerd", async () => {
    const { outputFiles } = buildSync({
      stdin: { contents: WORKER, resolveDir: alone },
      conditions: ["workerd", "worker", "browser"],
      bundle: true,
      minify: true,
      format: "esm",
      write: false,
    });
    const worker = await startWorker({
      script: outputFiles[0]?.text ?? "",
      compatibilityDate: "2025-01-01",
      bindings: { NODE: await store.listen() },
      ca: testCertificate().ca,
    });
    try {
      expect(await (await fetch(worker.url)).text(), worker.log()).toBe(WORKS);
    } finally {
      await worker.stop();
    }
  });
});

describe("gyre-client with gyre/testing", () => {
  test.each(LOADERS)("shares errors and the store's clock on %s", async (runtime, extension) => {
    expect(await run(both, runtime, `test.${extension}`)).toBe("passed\n");
  });

  test("has types that fit, for import and for require", async () => {
    const files = ["typed.mts", "typed.cts"];
    for (const file of files) writeFileSync(join(both, file), TYPED);
    const compilerOptions = {
      strict: true,
      exactOptionalPropertyTypes: true,
      skipLibCheck: false,
      noEmit: true,
      target: "es2022",
      module: "node16",
      lib: ["ES2022", "DOM"],
      types: [],
    };
    writeFileSync(join(both, "tsconfig.json"), JSON.stringify({ compilerOptions, files }));
    expect(await run(both, "tsc").catch((error) => error.stdout || error)).toBe("");
  });
});
