/** Atomic and counters namespaces that are created after an upgrade. */
import { ask, until } from "../../support/harness/requests.ts";
import type { ServeCluster } from "../../support/harness/serve-cluster.ts";

const KINDS = {
  locks: { kind: "atomic" },
  // The longest window, so that none ends during a run.
  hits: { kind: "counters", windowSeconds: 31_622_400 },
} as const;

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

/** Adds 1 through each node to a key of each kind, which holds `before`. Returns the faults. */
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
