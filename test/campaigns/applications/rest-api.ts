/** Cloudflare's REST API as a store of the workload. Its clients know one address, so a load balancer stands in front. */
import type { Store } from "../../support/applications/stores.ts";
import { type Asked, ask, jsonOf, type Reply } from "../../support/harness/requests.ts";

const ROOT = "/client/v4/accounts/any/storage/kv/namespaces/default";

export class Balancer {
  readonly #urls: readonly string[];
  readonly #inFlight = new Set<Promise<unknown>>();
  #drained: number | undefined;

  constructor(urls: readonly string[]) {
    this.#urls = urls;
  }

  /** Sends nothing more to the node, until `restore`. Resolves when its last request has ended. */
  async drain(node: number): Promise<void> {
    this.#drained = node;
    await Promise.allSettled([...this.#inFlight]);
  }

  restore(): void {
    this.#drained = undefined;
  }

  /** Prefers `node`. @throws Error unless the status is 200, or 404 for a get. */
  async send(node: number, path: string, asked: Asked = {}): Promise<Reply> {
    const chosen = node === this.#drained ? (node + 1) % this.#urls.length : node;
    const sent = ask(`${this.#urls[chosen]}${ROOT}/${path}`, asked);
    this.#inFlight.add(sent);
    const reply = await sent.finally(() => this.#inFlight.delete(sent));
    if (reply.status === 200 || (reply.status === 404 && asked.method === undefined)) return reply;
    throw new Error(`${asked.method ?? "GET"} ${path} failed with ${reply.status}: ${reply.body}`);
  }
}

export function restStores(balancer: Balancer, node: number): Store[] {
  const single = (key: string, asked?: Asked): Promise<Reply> =>
    balancer.send(node, `values/${encodeURIComponent(key)}`, asked);
  const bulk = async <Result>(method: string, path: string, body: unknown): Promise<Result> => {
    const headers = { "content-type": "application/json" };
    const reply = await balancer.send(node, path, { method, headers, body: JSON.stringify(body) });
    return jsonOf<{ result: Result }>(reply).result;
  };
  const writeOne = async (method: string, path: string, item: unknown): Promise<void> => {
    const result = await bulk<{ successful_key_count: number }>(method, path, [item]);
    if (result.successful_key_count !== 1)
      throw new Error(`${method} ${path} failed: ${JSON.stringify(result)}`);
  };
  return [
    {
      name: "REST",
      prefix: "",
      set: (key, body) => single(key, { method: "PUT", body }),
      get: async (key) => {
        const { status, body } = await single(key);
        return status === 200 ? body.toString() : null;
      },
      delete: (key) => single(key, { method: "DELETE" }),
    },
    {
      name: "REST in bulk",
      prefix: "",
      set: (key, value) => writeOne("PUT", "bulk", { key, value }),
      get: async (key) => {
        type Found = { values: Record<string, string | null> };
        return (await bulk<Found>("POST", "bulk/get", { keys: [key] })).values[key];
      },
      delete: (key) => writeOne("POST", "bulk/delete", key),
    },
  ];
}
