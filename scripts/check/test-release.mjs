// `npm run test:release`: installs the packages, and runs test/campaigns/evidence/main.ts on the pinned Node.
import { spawn } from "node:child_process";
import { ensureInstalled } from "../packages/ensure.mjs";

const { root, node, env } = await ensureInstalled();
const child = spawn(node, ["test/campaigns/evidence/main.ts", ...process.argv.slice(2)], {
  cwd: root,
  env,
  stdio: "inherit",
});
for (const signal of /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"]))
  process.on(signal, () => child.kill(signal));
child.on("exit", (status) => {
  process.exitCode = status ?? 1;
});
