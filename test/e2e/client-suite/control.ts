/** Serves `Control` to the cases over HTTP. Its root is also the page on which Chromium runs them. */
import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { freePorts } from "../../support/harness/ports.ts";
import { ask, until } from "../../support/harness/requests.ts";
import {
  type Control,
  type Cut,
  checksumOf,
  type Exchange,
  type RelayPlan,
  type Stored,
} from "./protocol.ts";
import { Relay } from "./relay.ts";

const TEXT_KEPT = 64 * 1024;

interface Nodes {
  node(index: number): { readonly url: string };
}

export class ControlServer implements Control {
  /** While it is set, new relays are behind this `Http2Proxy`. */
  proxyUrl: string | undefined;
  readonly #cluster: Nodes;
  readonly #relays = new Map<string, Relay>();
  /** A port is used once, because a runtime may still have connections or cached responses for it. */
  readonly #usedPorts = new Set<number>();
  /** Outages are too many for that, and leave nothing to cache. A path of its own gives each a health of its own. */
  #outages = 0;
  readonly #server = createServer({ keepAliveTimeout: 0 }, (incoming, outgoing) => {
    if (incoming.method !== "POST") {
      outgoing.writeHead(200, { "content-type": "text/html" }).end("<title>Client suite</title>");
      return;
    }
    this.#call(incoming).then(
      (result) => outgoing.end(JSON.stringify(result ?? null)),
      (error) => outgoing.writeHead(500).end(String(error)),
    );
  });

  constructor(cluster: Nodes) {
    this.#cluster = cluster;
  }

  async listen(port: number): Promise<void> {
    await once(this.#server.listen(port, "127.0.0.1"), "listening");
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** How many of the open relays have had a request. */
  get reachedRelays(): number {
    return [...this.#relays.values()].filter(({ exchanges }) => exchanges.length > 0).length;
  }

  closeRelays(): void {
    for (const relay of this.#relays.values()) relay.close();
    this.#relays.clear();
    this.proxyUrl = undefined;
  }

  close(): void {
    this.closeRelays();
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #call(incoming: IncomingMessage): Promise<unknown> {
    const [method, ...args] = (await json(incoming)) as [keyof Control, ...unknown[]];
    return await Reflect.apply(this[method], this, args);
  }

  async openRelay(plan: RelayPlan): Promise<string> {
    const [port = 0] = await freePorts(1);
    const isOpen = [...this.#relays.values()].some((relay) => relay.port === port);
    if (isOpen || this.#usedPorts.has(port)) return await this.openRelay(plan);
    if (plan.outage === undefined) this.#usedPorts.add(port);
    const { proxyUrl } = this;
    const outage = plan.outage === undefined ? "" : `/outage-${++this.#outages}`;
    const path = proxyUrl ? `/${port}${outage}` : outage;
    const relay = new Relay(port, path, this.#cluster.node(plan.node ?? 0).url, plan, proxyUrl);
    this.#relays.set(relay.url, relay);
    if (plan.outage !== "a refused connection") await relay.listen();
    return relay.url;
  }

  async exchanges(relayUrl: string): Promise<readonly Exchange[]> {
    return this.#relays.get(relayUrl)?.exchanges ?? [];
  }

  async cut(relayUrl: string, how: Cut): Promise<void> {
    this.#relays.get(relayUrl)?.cut(how);
  }

  async untilIdle(relayUrl: string): Promise<void> {
    const isIdle = () => this.#relays.get(relayUrl)?.openResponses === 0 || undefined;
    await until("the client to close its streams", isIdle);
  }

  async read(key: string, namespace?: string): Promise<Stored> {
    const { status, headers, body } = await ask(this.#urlOf(key, namespace));
    if (status !== 200 && status !== 404) throw new Error(`Cannot read ${key}: ${body}`);
    const expires = headers.get("gyre-expires");
    return {
      status,
      text: status === 200 ? body.toString("utf8", 0, TEXT_KEPT) : "",
      size: body.length,
      checksum: checksumOf(body),
      siblings: Number(headers.get("gyre-siblings")),
      contentType: headers.get("content-type"),
      metadata: JSON.parse(decodeURIComponent(headers.get("gyre-metadata") ?? "null")),
      expires: expires === null ? null : Number(expires),
    };
  }

  async write(key: string, text: string, namespace?: string): Promise<void> {
    const { status, body } = await ask(this.#urlOf(key, namespace), { method: "PUT", body: text });
    if (status !== 204) throw new Error(`Cannot write ${key}: ${body}`);
  }

  #urlOf(key: string, namespace = "default"): string {
    const { url } = this.#cluster.node(0);
    // An atomic key is always current, and takes no level.
    const level = ["atomic", "transactions"].includes(namespace) ? "" : "&consistency=all";
    return `${url}/v1/kv/${namespace}?key=${encodeURIComponent(key)}${level}`;
  }
}
