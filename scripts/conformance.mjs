// `npm run conformance`: installs the packages of test/conformance, and runs its checks on the pinned Node.
// Must run on Node 18, like ensure.mjs.
import { spawnSync } from "node:child_process";
import { ensureConformance, ensureInstalled } from "./ensure.mjs";

const args = process.argv.slice(2);
const { root, node, env } = await ensureInstalled();
if (!args.includes("--help")) await ensureConformance();
const { status } = spawnSync(node, ["test/conformance/main.ts", ...args], {
  cwd: root,
  env,
  stdio: "inherit",
});
process.exitCode = status ?? 1;
