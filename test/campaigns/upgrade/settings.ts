/** Namespaces that a release creates with a partition key and with limits. They must behave alike at old and new nodes. */
import { isDeepStrictEqual } from "node:util";
import {
  askWhenReady,
  jsonOf,
  type Problem,
  type Reply,
  until,
} from "../../support/harness/requests.ts";
import type { ServeCluster } from "../../support/harness/serve-cluster.ts";

const USERS = 4;
const SETTINGS = {
  users: { partitionKey: { delimiter: ":", depth: 2 } },
  full: { bytesMax: 1, protected: true },
  slow: { requestsPerSecondPerNode: 1 },
} as const;
/** Far more than `slow` lets in, however busy the machine is. */
const BURST = 20;

export class UpgradeSettings {
  readonly faults: string[] = [];
  readonly #cluster: ServeCluster;
  readonly #headers: Readonly<Record<string, string>>;
  /** The sorted keys of each partition key. */
  readonly #keys = new Map<string, string[]>();
  #written = 0;

  /** REQUIRES: every node runs the release. */
  static async create(cluster: ServeCluster, admin: string | undefined): Promise<UpgradeSettings> {
    const created = new UpgradeSettings(cluster, admin);
    const { url } = cluster.node(0);
    for (const [name, settings] of Object.entries(SETTINGS)) {
      // Refused until gossip has shown that every member supports the settings.
      await until(`the namespace ${name}`, async () => {
        const body = JSON.stringify(settings);
        return (
          (await created.#send("PUT", `${url}/v1/namespaces/${name}`, body)).status < 300 ||
          undefined
        );
      });
    }
    await created.#send("PUT", `${url}/v1/kv/full/key`, "over the quota");
    await created.check();
    return created;
  }

  private constructor(cluster: ServeCluster, admin: string | undefined) {
    this.#cluster = cluster;
    this.#headers = admin === undefined ? {} : { authorization: `Bearer ${admin}` };
  }

  /** Writes through every node, and reads all that was ever written at every node. REQUIRES: all nodes are up. */
  async check(): Promise<void> {
    const urls = this.#cluster.nodes.map(({ url }) => url);
    for (const url of urls) await this.#write(url);
    await Promise.all(urls.flatMap((url) => [this.#read(url), this.#checkLimits(url)]));
  }

  async #write(url: string): Promise<void> {
    for (let user = 0; user < USERS; user++) {
      const prefix = `user:${user}:`;
      const key = `${prefix}${this.#written++}`;
      const { status } = await this.#send("PUT", `${url}/v1/kv/users/${key}`, key);
      this.#expect(`a put of ${key} at ${url}`, status, 204);
      this.#keys.set(prefix, [...(this.#keys.get(prefix) ?? []), key].sort());
    }
  }

  /** Such a list asks only the partition key's owners, so it misses a key that another version placed elsewhere. */
  async #read(url: string): Promise<void> {
    for (const [prefix, keys] of this.#keys) {
      const listed = await this.#send("GET", `${url}/v1/keys/users?prefix=${prefix}`);
      const names = jsonOf<{ keys?: { name: string }[] }>(listed).keys?.map(({ name }) => name);
      this.#expect(`the list of ${prefix} at ${url}`, names, keys);
      const { body } = await this.#send("GET", `${url}/v1/kv/users/${keys[0]}`);
      this.#expect(`a get at ${url}`, String(body), keys[0]);
    }
  }

  async #checkLimits(url: string): Promise<void> {
    for (const [name, settings] of Object.entries(SETTINGS)) {
      const shown = jsonOf<object>(await this.#send("GET", `${url}/v1/namespaces/${name}`));
      this.#expect(`the settings of ${name} at ${url}`, shown, { ...shown, ...settings });
    }
    const codeOf = (reply: Reply): string =>
      reply.status < 400 ? "" : jsonOf<Problem>(reply).code;
    // A node that has just started learns the namespace's size within seconds.
    await until(`the quota to hold at ${url}`, async () => {
      // Longer than every earlier value, because a put that does not enlarge its key passes.
      const put = await this.#send(
        "PUT",
        `${url}/v1/kv/full/key`,
        "x".repeat(20 + this.#written++),
      );
      return codeOf(put) === "quota_exceeded" || undefined;
    });
    const deleted = await this.#send("DELETE", `${url}/v1/namespaces/full`);
    this.#expect(`the deletion of full at ${url}`, codeOf(deleted), "namespace_protected");
    const burst = Array.from({ length: BURST }, () => this.#send("GET", `${url}/v1/kv/slow/key`));
    const isLimited = (await Promise.all(burst)).map(codeOf).includes("rate_limited");
    this.#expect(`the rate limit at ${url}`, isLimited, true);
  }

  #send(method: string, url: string, body?: string): Promise<Reply> {
    return askWhenReady(url, {
      method,
      headers: this.#headers,
      ...(body !== undefined && { body }),
    });
  }

  #expect(what: string, found: unknown, wanted: unknown): void {
    if (isDeepStrictEqual(found, wanted)) return;
    this.faults.push(`${what} gave ${JSON.stringify(found)}, want ${JSON.stringify(wanted)}`);
  }
}
