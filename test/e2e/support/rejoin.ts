import { expect } from "bun:test";
import { ask, type ClusterView, jsonOf, until } from "../../support/harness/requests.ts";
import type { ServeNode } from "../../support/harness/serve-node.ts";

/** A node that was started on an empty directory takes its old place among `members`, without an operator. */
export async function expectRejoin(
  node: ServeNode,
  token: string,
  members: number,
  key: string,
  value: string,
): Promise<void> {
  const headers = { authorization: `Bearer ${token}` };
  await node.ready(120_000);
  const isWhole = async (): Promise<true | undefined> => {
    const response = await ask(`${node.url}/v1/cluster`, { headers });
    const nodes = response.status === 200 ? jsonOf<ClusterView>(response).nodes : [];
    return (nodes.length === members && nodes.every(({ state }) => state === "up")) || undefined;
  };
  await until("the old member to be replaced", isWhole, 120_000, 500);
  const url = `${node.url}/v1/kv/default/${key}?consistency=all`;
  expect((await ask(url, { headers })).body.toString()).toBe(value);
  expect((await ask(url)).status).toBe(401);
  expect(node.output).not.toContain("cluster-created");
}
