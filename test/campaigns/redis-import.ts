/** `npm run campaign -- import`: imports from a real redis-server into a cluster, and compares every value and expiry. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { readCommandLine } from "../support/command-line.ts";
import { DevCluster, freeDevPort, gyreCommand } from "../support/harness/dev-cluster.ts";
import { differences } from "../support/harness/imported-values.ts";
import { fillRedis, REDIS_PASSWORD, startRedis } from "../support/harness/redis-server.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { temporaryDirectory } from "../support/sqlite-drivers.ts";

const { keys, nodes } = await readCommandLine({
  name: "npm run campaign -- import",
  description: "Imports from a real redis-server, and compares every value and expiry.",
  options: {
    keys: { type: "count", default: 100_000, description: "Keys in Redis" },
    nodes: { type: "count", default: 3, description: "Nodes of the cluster, at most 9" },
  },
});
const directory = temporaryDirectory();
const redis = await startRedis(directory.path);
const cluster = new DevCluster({
  runtime: E2E_RUNTIME,
  data: join(directory.path, "cluster"),
  port: await freeDevPort(nodes),
  nodes,
});
try {
  const [expected] = await Promise.all([fillRedis(redis, keys), cluster.start()]);
  const [program, ...prefix] = gyreCommand(E2E_RUNTIME);
  const importer = spawn(program, [...prefix, "import", redis.url, "--url", cluster.node(1).url], {
    cwd: directory.path,
    env: { ...process.env, GYRE_SOURCE_SECRET: REDIS_PASSWORD },
    stdio: "inherit",
  });
  const [code] = await once(importer, "exit");
  const found = await differences(cluster.node(nodes).url, "default", expected);
  console.log([...found.slice(0, 10), `${keys} keys compared, ${found.length} differ`].join("\n"));
  process.exitCode = code === 0 && found.length === 0 ? 0 : 1;
} finally {
  await Promise.all([cluster.stop(), redis.stop()]);
  directory.remove();
}
