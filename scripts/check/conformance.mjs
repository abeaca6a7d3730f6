// `npm run campaign -- conformance`: installs the packages of test/campaigns/conformance, and runs its checks on the pinned Node.
import { ensureConformance, ensureInstalled } from "../packages/ensure.mjs";

const args = process.argv.slice(2);
const { root, node, env } = await ensureInstalled();
if (!args.includes("--help")) await ensureConformance();
process.chdir(root);
process.execve?.(node, [node, "test/campaigns/conformance/main.ts", ...args], env);
