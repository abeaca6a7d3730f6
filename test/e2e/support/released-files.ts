/** Checks of the folder that `npm run release` builds. package.test.ts runs them, because it builds that folder. */
import { expect } from "bun:test";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { buildSync } from "esbuild";
import { VERSION } from "../../../src/config/node-config.ts";
import { ask } from "../../support/harness/requests.ts";
import { ServeCluster } from "../../support/harness/serve-cluster.ts";

const ROOT = resolve(import.meta.dirname, "../../..");
const NAME = `gyre-${VERSION}`;
const PLATFORM = `${process.platform}-${process.arch}`;

export const TARBALL = `${NAME}.tgz`;
export const CLIENT_TARBALL = `gyre-client-${VERSION}.tgz`;

export function expectFilesAndSums(release: string): void {
  const files = [
    ...["Dockerfile", "LICENSES.txt", `${NAME}-bun-${PLATFORM}`, `${NAME}-chart.tgz`],
    ...[`${NAME}-deploy.tar.gz`, `${NAME}-node-${PLATFORM}`, TARBALL, CLIENT_TARBALL],
    "sbom.cdx.json",
  ];
  expect(readdirSync(release).sort()).toEqual([...files, "SHA256SUMS"].sort());
  const sumOf = (file: string) =>
    createHash("sha256")
      .update(readFileSync(join(release, file)))
      .digest("hex");
  expect(readFileSync(join(release, "SHA256SUMS"), "utf8")).toBe(
    files.map((file) => `${sumOf(file)}  ${file}\n`).join(""),
  );
  expect(files.filter((file) => readFileSync(join(release, file)).includes(`${ROOT}/`))).toEqual(
    [],
  );
  const rules = readFileSync(join(ROOT, "deploy/monitoring/alerts.yaml"), "utf8");
  const inside = (archive: string, path: string) =>
    execFileSync("tar", ["-xzOf", join(release, archive), path], { encoding: "utf8" });
  expect(inside(`${NAME}-chart.tgz`, "gyre/alerts.yaml")).toBe(rules);
  expect(inside(`${NAME}-deploy.tar.gz`, "deploy/monitoring/alerts.yaml")).toBe(rules);
}

/** The tarball comes without the source. The manual may describe how to build it. */
export function expectNoNeedOfSource(release: string): void {
  const tar = (flags: string, ...paths: string[]) =>
    execFileSync("tar", [flags, join(release, `${NAME}-deploy.tar.gz`), ...paths], {
      encoding: "utf8",
    });
  const files = tar("-tzf")
    .split("\n")
    .filter((path) => /^deploy\/.*(?<!\/|\.md)$/.test(path));
  expect(files).toContain("deploy/gyre.service");
  const needsSource = /\.ts\b|\b(?:src|runtimes)\/|deploy\/Dockerfile/;
  expect(files.filter((path) => needsSource.test(path + tar("-xzOf", path)))).toEqual([]);
}

/** As on a full disk, the Node executable cannot unpack its SQLite driver. It then starts on the same data. */
export async function expectSqliteFallback(release: string): Promise<void> {
  let temporary = tmpdir();
  const cluster = new ServeCluster({
    nodes: 1,
    regions: ["eu"],
    program: () => ["env", `TMPDIR=${temporary}`, join(release, `${NAME}-node-${PLATFORM}`)],
  });
  const get = async (path: string) => (await ask(cluster.node(0).url + path)).body.toString();
  try {
    await cluster.start();
    await fetch(`${cluster.node(0).url}/v1/kv/default/k`, { method: "PUT", body: "kept" });
    expect(await get("/metrics")).toContain("better-sqlite3");
    await cluster.node(0).stop();
    temporary = join(cluster.directory, "missing");
    await cluster.restart(0);
    expect(await get("/v1/kv/default/k")).toBe("kept");
    expect(await get("/metrics")).toMatch(/node:sqlite.*event="sqlite-fallback"\} 1/s);
  } finally {
    await cluster.close();
  }
}

/** The bundler says which packages the program and the dashboard really contain. */
export function expectBundledToBeListed(release: string): void {
  const { metafile } = buildSync({
    absWorkingDir: ROOT,
    entryPoints: ["runtimes/node.ts", "src/dashboard/app/main.tsx"],
    bundle: true,
    platform: "node",
    format: "esm",
    outdir: "unused",
    write: false,
    metafile: true,
  });
  const bundled = new Set(
    Object.keys(metafile.inputs).flatMap(
      (path) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? [],
    ),
  );
  expect([...bundled]).toEqual(expect.arrayContaining(["hono", "zod", "preact"]));
  const sbom = JSON.parse(readFileSync(join(release, "sbom.cdx.json"), "utf8")) as {
    components: { name: string; version: string }[];
  };
  const licences = readFileSync(join(release, "LICENSES.txt"), "utf8");
  const listed = sbom.components
    .filter(
      ({ name, version }) => /^\d/.test(version) && licences.includes(`\n${name} ${version} (`),
    )
    .map(({ name }) => name);
  expect([...bundled, "node", "bun", "sqlite"].filter((name) => !listed.includes(name))).toEqual(
    [],
  );
}

/** `installed` starts the package from the tarball. No program can reach a file of the checkout by its own path. */
export async function expectClusterOf(
  release: string,
  installed: readonly string[],
): Promise<void> {
  const executables = ["node", "bun"].map((name) => join(release, `${NAME}-${name}-${PLATFORM}`));
  const programs = [...executables.map((path) => [path]), installed];
  const cluster = new ServeCluster({
    nodes: 3,
    regions: ["eu", "us", "ap"],
    // Nor by its working directory.
    program: (index) => ["sh", "-c", 'cd / && exec "$@"', "sh", ...(programs[index] ?? [])],
  });
  try {
    await cluster.start();
    for (const [index, [program = "", ...words]] of programs.entries()) {
      const gyre = (...args: string[]) =>
        execFileSync(program, [...words, ...args], { cwd: release, encoding: "utf8" });
      const { url } = cluster.node(index);
      expect(gyre("--version")).toBe(`${VERSION}\n`);
      gyre("put", `from-${index}`, "hello", "--consistency", "all", "--url", url);
      const next = cluster.node((index + 1) % programs.length).url;
      expect((await ask(`${next}/v1/kv/default/from-${index}`)).body.toString()).toBe("hello");
      const metrics = (await ask(`${url}/metrics`)).body.toString();
      expect(metrics).toContain(`gyre_member_versions{version="${VERSION}"} 3\n`);
      expect(metrics).toMatch(/^process_resident_memory_bytes \d{8}/m);
    }
    // Once installed, it suggests commands by its bare name.
    const bin = join(cluster.directory, "bin");
    cpSync(executables[0] ?? "", join(bin, "gyre"));
    const examined = execFileSync("gyre", ["doctor", "--ignore", "disk-space"], {
      env: { PATH: bin, GYRE_URL: cluster.node(0).url },
    });
    expect(String(examined)).toContain("\n    gyre token create ");
  } finally {
    await cluster.close();
  }
}
