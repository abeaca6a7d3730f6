// `npm run campaign -- conformance`: installs the packages of test/conformance, and runs its checks on the pinned Node.
// Must run on Node 18, like ensure.mjs.
import { ensureConformance, ensureInstalled } from "./ensure.mjs";
import { handOver } from "./hand-over.mjs";

const args = process.argv.slice(2);
const { root, node, env } = await ensureInstalled();
if (!args.includes("--help")) await ensureConformance();
process.chdir(root);
handOver(node, ["test/conformance/main.ts", ...args], env);
