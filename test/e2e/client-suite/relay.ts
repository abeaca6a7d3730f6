/**
 * A relay between a client and a node that breaks TCP connections before or after the node sees a request. Otherwise it
 * keeps connections alive, because runtimes resend only on a connection that they have used before.
 */
import { once } from "node:events";
import { Agent, createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { ask, jsonOf } from "../../support/harness/requests.ts";
import {
  type Cut,
  type Exchange,
  type Fault,
  FETCH_ID_HEADER,
  type Outage,
  type RelayPlan,
  RIVAL,
} from "./protocol.ts";

const BODY_KEPT = 16 * 1024;
const RESTART_MS = 15;
/** A lost response takes up to this long, which gives competing writers time to replace the value. */
const LOSS_DELAY_MS = 20;

interface Page {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

const TEXT = { "content-type": "text/plain" };
const CORS = { "access-control-allow-origin": "*" };
/** Most proxies send their errors without CORS headers, so that a browser sees only a failed fetch. */
const PAGES: Partial<Record<Outage, Page>> = {
  502: { status: 502, headers: TEXT, body: "Bad Gateway" },
  521: { status: 521, headers: { ...TEXT, ...CORS }, body: "error code: 521" },
  522: { status: 522, headers: { ...TEXT, ...CORS }, body: "error code: 522" },
  "a proxy's HTML page": {
    status: 500,
    headers: { "content-type": "text/html" },
    body: "<!DOCTYPE html><title>Maintenance</title><h1>We will be back soon</h1>",
  },
};

export class Relay {
  readonly url: string;
  readonly port: number;
  readonly exchanges: Exchange[] = [];
  openResponses = 0;
  readonly #path: string;
  readonly #nodeUrl: string;
  readonly #plan: RelayPlan;
  readonly #scripted: { readonly reads: Fault[]; readonly writes: Fault[] };
  readonly #agent = new Agent({ keepAlive: true });
  readonly #server = createServer({ keepAliveTimeout: 0 }, (incoming, outgoing) => {
    this.openResponses++;
    outgoing.once("close", () => this.openResponses--);
    this.#handle(incoming, outgoing).catch(() => incoming.socket.destroy());
  });
  #state: number;
  #isClosed = false;

  /** `path` ends the relay's URL, and is not forwarded. Clients reach it through `proxyUrl`, if that is given. */
  constructor(port: number, path: string, nodeUrl: string, plan: RelayPlan, proxyUrl?: string) {
    this.url = (proxyUrl ?? `http://127.0.0.1:${port}`) + path;
    this.port = port;
    this.#path = path;
    this.#nodeUrl = nodeUrl;
    this.#plan = plan;
    this.#scripted = { reads: [...(plan.reads ?? [])], writes: [...(plan.writes ?? [])] };
    this.#state = plan.random?.seed ?? 0;
  }

  async listen(): Promise<void> {
    if (!this.#isClosed) await once(this.#server.listen(this.port, "127.0.0.1"), "listening");
  }

  close(): void {
    this.#isClosed = true;
    this.#refuse();
    this.#agent.destroy();
  }

  cut(how: Cut): void {
    if (how === "once") this.#server.closeAllConnections();
    else this.#refuse();
  }

  #refuse(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #handle(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const exchange = this.#record(incoming);
    const { fault } = exchange;
    const { outage } = this.#plan;
    // A browser has usually cached the preflight from before the outage.
    if (outage !== undefined && incoming.method !== "OPTIONS")
      return await this.#fail(outage, incoming, outgoing);
    if (fault === "hang") return;
    if (fault === "lose-request") {
      await once(incoming, "end");
      return this.#break(incoming.socket);
    }
    const response = await this.#forward(incoming, outgoing);
    exchange.status = response.statusCode;
    exchange.etag = response.headers.etag;
    exchange.respondedMs = performance.now();
    if (fault === undefined || fault === "cut-body") {
      const { connection, "keep-alive": keepAlive, ...headers } = response.headers;
      outgoing.writeHead(response.statusCode ?? 502, headers);
      response.on("error", () => outgoing.destroy());
      if (fault === undefined) response.pipe(outgoing);
      else response.once("data", (chunk) => incoming.socket.end(head(outgoing, chunk)));
      return;
    }
    await response.toArray();
    if (fault === "lose-response-after-rival") await appendRival(this.#nodeUrl + incoming.url);
    if (fault === "go-away" || fault === "restart") {
      this.#refuse();
      if (fault === "restart") await sleep(RESTART_MS).then(() => this.listen());
      return;
    }
    await sleep(this.#random() * LOSS_DELAY_MS);
    this.#break(incoming.socket);
  }

  /** The node executes a write first, so that a client that repeats an add counts it twice. */
  async #fail(outage: Outage, incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    if (incoming.method !== "GET" && outage !== "521")
      await (await this.#forward(incoming, outgoing)).toArray();
    const page = PAGES[outage];
    if (page !== undefined) outgoing.writeHead(page.status, page.headers).end(page.body);
    else if (outage === "a reset") incoming.socket.resetAndDestroy();
  }

  #record(incoming: IncomingMessage): Exchange {
    const { method = "", headersDistinct } = incoming;
    const exchange: Exchange = {
      method,
      isProbe: incoming.url === "/readyz",
      fetchId: headersDistinct[FETCH_ID_HEADER]?.[0],
      idempotencyKey: headersDistinct["idempotency-key"]?.[0],
      lastEventId: headersDistinct["last-event-id"]?.[0],
      fault: method === "OPTIONS" ? undefined : this.#nextFault(method),
      body: "",
      arrivedMs: performance.now(),
    };
    if (method !== "OPTIONS") this.exchanges.push(exchange);
    incoming.on("data", (chunk: Buffer) => {
      exchange.body += chunk.toString("latin1", 0, BODY_KEPT - exchange.body.length);
    });
    return exchange;
  }

  #nextFault(method: string): Fault | undefined {
    const scripted = this.#scripted[method === "GET" ? "reads" : "writes"].shift();
    const { random } = this.#plan;
    if (scripted !== undefined || random === undefined) return scripted;
    if (this.#random() >= random.probability) return undefined;
    return random.faults[Math.floor(this.#random() * random.faults.length)];
  }

  #forward(incoming: IncomingMessage, outgoing: ServerResponse): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const { method } = incoming;
      // The nodes have no tokens, and would refuse the headers of a proxy in front of this relay.
      const headers = Object.fromEntries(
        Object.entries(incoming.headers).filter(([name]) => !/^(?:via$|x-forwarded-)/.test(name)),
      );
      const path = incoming.url?.slice(this.#path.length);
      const upstream = request(
        this.#nodeUrl,
        { method, path, headers, agent: this.#agent },
        resolve,
      );
      upstream.on("error", reject);
      // The node must see an upload that breaks off as broken, and not as complete.
      outgoing.on("close", () => incoming.complete || upstream.destroy());
      incoming.pipe(upstream);
    });
  }

  /** Runtimes report a FIN and a RST differently, so random faults use both. */
  #break(socket: Socket): void {
    if (this.#plan.random !== undefined && this.#random() < 0.5) socket.resetAndDestroy();
    else socket.destroy();
  }

  /** Mulberry32. */
  #random(): number {
    this.#state = (this.#state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(this.#state ^ (this.#state >>> 15), this.#state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  }
}

/** Sends the response headers, and returns the first half of a chunk. */
function head(outgoing: ServerResponse, chunk: Buffer): Buffer {
  outgoing.flushHeaders();
  return chunk.subarray(0, chunk.length >> 1);
}

async function appendRival(url: string): Promise<void> {
  const read = await ask(url);
  await ask(url, {
    method: "PUT",
    headers: { "gyre-context": read.headers.get("gyre-context") ?? "" },
    body: JSON.stringify([...jsonOf<string[]>(read), RIVAL]),
  });
}
