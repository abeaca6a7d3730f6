/** Creates and revokes access tokens during an upgrade, and checks that old and new nodes honour them alike. */

import { type Asked, ask, jsonOf, until } from "../../support/harness/requests.ts";
import type { ServeCluster } from "../../support/harness/serve-cluster.ts";
import { createAdminToken } from "../../support/released/operator.ts";

/** The helpers that watch a cluster send no token. Nodes with this flag still check every token that is sent. */
export const ALLOW_ANONYMOUS = "--insecure-allow-anonymous";
/** The load has written this key. */
const ALLOWED = "/v1/kv/default/listed-00";
const FORBIDDEN = "/v1/namespaces/other";

interface Token {
  readonly id: string;
  readonly token: string;
}

export class UpgradeTokens {
  readonly faults: string[] = [];
  readonly #cluster: ServeCluster;
  readonly admin: string;
  readonly #valid: Token[] = [];
  readonly #revoked: Token[] = [];

  /** Leaves a valid and a revoked token for the first upgraded node to find on its disk. */
  static async create(program: readonly string[], cluster: ServeCluster): Promise<UpgradeTokens> {
    const tokens = new UpgradeTokens(cluster, await createAdminToken(program, cluster));
    await tokens.exchange(0, 1);
    return tokens;
  }

  private constructor(cluster: ServeCluster, admin: string) {
    this.#cluster = cluster;
    this.admin = admin;
  }

  /** Creates a token at this node for reading, listing and writing the namespace `default`. */
  async issue(node: number): Promise<string> {
    const created = await this.#create(node);
    this.#valid.push(created);
    return created.token;
  }

  /** Each of the two nodes creates a token that stays valid, and one that the other revokes. */
  async exchange(one: number, other: number): Promise<void> {
    for (const [creator, revoker] of [
      [one, other],
      [other, one],
    ] as const) {
      await this.issue(creator);
      const created = await this.#create(creator);
      await this.#send(revoker, `/v1/tokens/${created.id}`, { method: "DELETE" }, 200);
      this.#revoked.push(created);
    }
  }

  /** Tries every token at every node. */
  async check(): Promise<void> {
    const checks = [
      ...this.#valid.map((token) => ({ ...token, path: ALLOWED, method: "GET", status: 200 })),
      ...this.#valid.map((token) => ({ ...token, path: FORBIDDEN, method: "PUT", status: 403 })),
      ...this.#revoked.map((token) => ({ ...token, path: ALLOWED, method: "GET", status: 401 })),
    ];
    for (const node of this.#cluster.nodes) {
      for (const { id, token, path, method, status } of checks) {
        const headers = { authorization: `Bearer ${token}` };
        const response = await ask(node.url + path, { method, headers });
        if (response.status === status) continue;
        this.faults.push(
          `${method} ${path} at ${node.name} with token ${id}: ${response.status}, want ${status}`,
        );
      }
    }
  }

  async #create(node: number): Promise<Token> {
    const grants = [{ allow: ["read", "list", "write"], namespace: "default" }];
    const request = { method: "POST", body: JSON.stringify({ grants }) };
    return jsonOf<Token>(await this.#send(node, "/v1/tokens", request, 201));
  }

  /** Retries a 503: a node that has just restarted may not reach a majority of the voters yet. */
  #send(node: number, path: string, request: Asked, status: number) {
    const headers = { authorization: `Bearer ${this.admin}`, "content-type": "application/json" };
    return until(`${request.method} ${path} at node ${node}`, async () => {
      const response = await ask(this.#cluster.node(node).url + path, { ...request, headers });
      if (response.status === status) return response;
      if (response.status === 503) return undefined;
      throw new Error(`${request.method} ${path}: ${response.status} ${response.body}`);
    });
  }
}
