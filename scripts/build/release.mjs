// `npm run release [-- --out DIR]`: builds every file of a release into one folder, by default dist/release. It
// publishes nothing. The executables are for this machine's platform.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join, resolve } from "node:path";
import { ensureInstalled } from "../packages/ensure.mjs";
import { bundledComponents, licenceText, sbomOf } from "./bundled-components.mjs";

/** What an operator needs besides the program: unit files, monitoring and the manual. */
const MANUAL = ["README.md", "CHANGELOG.md", "SECURITY.md", "LICENSE", "docs", "deploy"];
/** These build from the source, or run the image that is built from it. */
const NEED_SOURCE = [
  ...["Dockerfile", "compose.yaml", "kubernetes.yaml", "kubernetes-guard.yaml"],
  ...["regions", "regions.ts", "tsconfig.json"],
].map((file) => `--exclude=deploy/${file}`);

const given = parseOut(process.argv.slice(2));
const { root, node, env } = await ensureInstalled();
const out = given ?? join(root, "dist", "release");
const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const name = `gyre-${version}`;

if (given === undefined) rmSync(out, { recursive: true, force: true });
mkdirSync(out, { recursive: true });
run("npm", "pack", "--loglevel=error", "--pack-destination", out);
run(node, "scripts/build/pack-client.mjs", out);
for (const runtime of ["node", "bun"]) {
  const file = `${name}-${runtime}-${process.platform}-${process.arch}`;
  run(node, `scripts/build/${runtime}.ts`, join(out, file));
}
// A packaged chart is its folder in a tarball, so Helm is not needed. `-h` replaces the link to the alert rules.
run("tar", "-czhf", join(out, `${name}-chart.tgz`), "-C", "deploy/helm", "gyre");
run("tar", "-czf", join(out, `${name}-deploy.tar.gz`), ...NEED_SOURCE, ...MANUAL);
copyFileSync(join(root, "deploy", "release.Dockerfile"), join(out, "Dockerfile"));
const components = bundledComponents(root);
writeFileSync(
  join(out, "sbom.cdx.json"),
  `${JSON.stringify(sbomOf(version, components), null, 2)}\n`,
);
const introduction =
  "The executables contain the software below. Node and SQLite are in the Node executable, and Bun is in the other.";
writeFileSync(join(out, "LICENSES.txt"), licenceText(root, introduction, components));

const files = readdirSync(out).sort();
const sums = files.map((file) => {
  const sum = createHash("sha256").update(readFileSync(join(out, file)));
  return `${sum.digest("hex")}  ${file}\n`;
});
writeFileSync(join(out, "SHA256SUMS"), sums.join(""));
console.log(out);
for (const file of [...files, "SHA256SUMS"]) {
  const kilobytes = Math.ceil(statSync(join(out, file)).size / 1000).toLocaleString("en");
  console.log(`${kilobytes.padStart(9)} kB  ${file}`);
}

/** @param {string[]} args */
function parseOut(args) {
  if (args.length === 0) return undefined;
  const [flag, path = ""] = args;
  if (args.length !== 2 || flag !== "--out" || path === "") {
    return refuse("Usage: npm run release [-- --out DIR]");
  }
  // npm runs its scripts in the package's folder.
  const folder = resolve(process.env["INIT_CWD"] ?? ".", path);
  const isUsed =
    existsSync(folder) && (!statSync(folder).isDirectory() || readdirSync(folder).length > 0);
  return isUsed ? refuse(`Cannot build into ${folder}: want a new or empty folder`) : folder;
}

/**
 * @param {string} message
 * @returns {never}
 */
function refuse(message) {
  console.error(message);
  process.exit(2);
}

/**
 * @param {string} program
 * @param {string[]} args
 */
function run(program, ...args) {
  // Without COPYFILE_DISABLE, the tar of macOS adds files that Helm takes for templates.
  const environment = { ...env, COPYFILE_DISABLE: "1" };
  execFileSync(program, args, {
    cwd: root,
    env: environment,
    stdio: ["ignore", "ignore", "inherit"],
  });
}
