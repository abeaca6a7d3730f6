/** Which lists and watches still work with two nodes down. */
import { WATCH_STALL_MS } from "../../src/core/base/limits.ts";
import { keyOf, type Namespace, prefixOf, type ScaleCluster } from "./cluster.ts";
import { attempt, PARTITION_LIST } from "./requests.ts";

export const SAMPLED_USERS = 100;
const DOWN = 2;

export interface Availability {
  readonly title: string;
  /** The sampled users whose strict get works. */
  readonly readable: number;
  /** Those of them for whom this request works too. */
  readonly working: number;
}

/** Kills the last two nodes, which are in different regions. REQUIRES: at least six nodes. */
export async function withTwoDown(cluster: ScaleCluster): Promise<readonly Availability[]> {
  await Promise.all(cluster.servers.slice(-DOWN).map((server) => server.kill()));
  await cluster.untilUp(cluster.servers.length - DOWN);
  const plain = await readableUsers(cluster, "plain");
  const partitioned = await readableUsers(cluster, "partitioned");
  const check = async (title: string, users: number[], works: (n: number) => Promise<boolean>) => {
    const results = await Promise.all(users.map(works));
    return { title, readable: users.length, working: results.filter(Boolean).length };
  };
  return [
    await check("key watches", plain, (n) =>
      reachesSync(cluster.url(n, `/v1/watch/plain?key=${keyOf(n)}`)),
    ),
    await check(
      "lists within a partition key",
      partitioned,
      async (n) => (await attempt(cluster, PARTITION_LIST, n)) === null,
    ),
    await check("watches within a partition key", partitioned, (n) =>
      reachesSync(cluster.url(n, `/v1/watch/partitioned?prefix=${prefixOf(n)}`)),
    ),
  ];
}

async function readableUsers(cluster: ScaleCluster, namespace: Namespace): Promise<number[]> {
  const readable: number[] = [];
  for (let n = 0; n < SAMPLED_USERS; n++) {
    const path = `/v1/kv/${namespace}/${keyOf(n)}?consistency=quorum&sloppy=false`;
    const response = await fetch(cluster.url(n, path));
    const text = await response.text();
    if (response.ok) readable.push(n);
    else if (response.status !== 503) throw new Error(`${path}: ${response.status} ${text}`);
  }
  return readable;
}

/** True if the watch delivers the stored keys and then a `sync`. A node ends a watch that cannot. */
async function reachesSync(url: string): Promise<boolean> {
  const signal = AbortSignal.timeout(3 * WATCH_STALL_MS);
  const { body } = await fetch(`${url}&state=true&beat=1`, { signal });
  let text = "";
  for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += chunk;
    if (text.includes("event: sync")) return text.includes("event: put");
  }
  return false;
}
