/** Atomic and counters namespaces during and after an upgrade. Each check returns its faults. */
import { spawnSync } from "node:child_process";
import { ask, jsonOf, until } from "../../support/harness/requests.ts";
import type { ServeCluster } from "../../support/harness/serve-cluster.ts";

const KINDS = {
  locks: { kind: "atomic" },
  // The longest window, so that none ends during a run.
  hits: { kind: "counters", windowSeconds: 31_622_400 },
} as const;
const REFUSAL_MS = 60_000;

function headersOf(admin: string | undefined): Record<string, string> {
  return admin === undefined ? {} : { authorization: `Bearer ${admin}` };
}

/** Retries a 503: a node that has just restarted may not reach a majority of the voters yet. */
function create(url: string, name: keyof typeof KINDS, admin: string | undefined) {
  const headers = { ...headersOf(admin), "content-type": "application/json" };
  const request = { method: "PUT", headers, body: JSON.stringify(KINDS[name]) };
  return until(`the creation of ${name}`, async () => {
    const response = await ask(`${url}/v1/namespaces/${name}`, request);
    return response.status === 503 ? undefined : response;
  });
}

/** REQUIRES: `node` is upgraded, and the last node is not. */
export async function checkKindsRefused(
  cluster: ServeCluster,
  node: number,
  admin: string | undefined,
): Promise<string[]> {
  const faults: string[] = [];
  const old = cluster.node(cluster.nodes.length - 1);
  for (const name of ["locks", "hits"] as const) {
    const refused = await create(cluster.node(node).url, name, admin);
    if (jsonOf<{ code?: string }>(refused).code !== "members_too_old") {
      faults.push(`${name} beside an old node: ${refused.status} ${refused.body}`);
    }
    const unknown = await create(old.url, name, admin);
    if (unknown.status !== 400) faults.push(`${name} at an old node: ${unknown.status}`);
    const shown = await ask(`${old.url}/v1/namespaces/${name}`, { headers: headersOf(admin) });
    if (shown.status !== 404) faults.push(`${name} was created: ${shown.body}`);
  }
  return faults;
}

/** Adds 1 through each node to a key of each kind, which holds `before`. REQUIRES: every node is upgraded. */
export async function checkKinds(
  cluster: ServeCluster,
  admin: string | undefined,
  before: number,
): Promise<string[]> {
  const faults: string[] = [];
  const headers = headersOf(admin);
  for (const name of ["locks", "hits"] as const) {
    const created = await create(cluster.node(0).url, name, admin);
    if (created.status > 201) return [`cannot create ${name}: ${created.body}`];
    const path = `/v1/kv/${name}/n`;
    for (const { url } of cluster.nodes) {
      const added = await ask(`${url}${path}?add=1`, { method: "POST", headers });
      if (added.status !== 200) faults.push(`an add to ${name}: ${added.status} ${added.body}`);
    }
    for (const { url } of cluster.nodes) {
      const text = String((await ask(url + path, { headers })).body);
      const want = String(before + cluster.nodes.length);
      if (text !== want) faults.push(`${name} holds ${text} at ${url}, want ${want}`);
    }
  }
  return faults;
}

/** Stops the first node and starts the release on its directory. REQUIRES: `checkKinds` has run. */
export async function checkOldProgramRefuses(
  cluster: ServeCluster,
  [program, ...words]: readonly [string, ...string[]],
): Promise<string[]> {
  await cluster.node(0).stop();
  const client = new URL(cluster.node(0).url).host;
  const listeners = ["--listen", client, "--peer-listen", new URL(cluster.peerUrlOf(0)).host];
  const argv = [...words, "serve", "--data", cluster.dataOf(0), ...listeners];
  const run = spawnSync(program, argv, { encoding: "utf8", timeout: REFUSAL_MS });
  const said = run.stdout + run.stderr;
  const isRefused = run.status !== 0 && said.includes("Cannot open a database of format 5");
  return isRefused ? [] : [`the release did not refuse a directory with kinds: ${said}`];
}
