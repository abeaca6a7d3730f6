/** The network between the clients of one way and the nodes. It injects faults, and records every request. */
import { unlessAborted } from "../../../src/client/transport/signals.ts";
import { FIRST_PORT, type Nodes } from "./nodes.ts";
import { callIdOf, type Fault, type Scenario } from "./scenario.ts";

export interface Operation {
  readonly call: number;
  readonly key: string;
  readonly isWrite: boolean;
  /** The fault of its request, or the node's 5xx. */
  met?: string;
  /** Of a write to an atomic key, also if the response was then lost. */
  revision?: number | undefined;
}

export interface Exchange {
  readonly line: string;
  readonly node: number;
  readonly headers: Headers;
  /** Empty for a probe or a lookup. */
  readonly operations: readonly Operation[];
  readonly sentMs: number;
  /** Of the node's response. */
  status?: number;
  /** When the proxy passed on a failure. */
  failedMs?: number;
}

type Body = string | Uint8Array<ArrayBuffer> | null;

interface Reply {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Uint8Array<ArrayBuffer>;
}

interface Item {
  readonly status: number;
  readonly revision?: number | undefined;
  readonly error?: { readonly code?: string; readonly indeterminate?: boolean };
}

/** With large values, one connection carries this much. Alone a get takes 0.7 s, and 15 in one batch time out. */
const BYTES_PER_MS = 190;

/** As documented for a put of a stream. */
const REPLAYED_BYTES_MAX = 256 * 1024;

const decoder = new TextDecoder();

export class FaultyProxy {
  readonly exchanges: Exchange[] = [];
  /** Requests that a node has yet to finish. An abort does not call one back. */
  open = 0;
  readonly #nodes: Nodes;
  readonly #scenario: Scenario;
  readonly #hit = new Set<number>();
  #faults: "none" | "marked calls" | "all calls" = "none";

  constructor(nodes: Nodes, scenario: Scenario) {
    this.#nodes = nodes;
    this.#scenario = scenario;
  }

  /** Ends the warm-up. */
  arm(faults: "none" | "marked calls" | "all calls"): void {
    this.#faults = faults;
    this.exchanges.length = 0;
  }

  readonly fetch = async (url: string, init: RequestInit): Promise<Response> => {
    const signal = init.signal ?? undefined;
    signal?.throwIfAborted();
    this.open++;
    return await unlessAborted(this.#carry(new URL(url), init), signal);
  };

  async #carry(url: URL, init: RequestInit): Promise<Response> {
    const { oneWayMs } = this.#scenario;
    const nodes = this.#nodes;
    const { method = "GET" } = init;
    const sentMs = nodes.nowMs();
    // A put's stream is read only once it is known how far it gets.
    const upload = method === "PUT" && init.body instanceof ReadableStream ? init.body : undefined;
    const body = upload ? null : await copyOf(init.body);
    const exchange: Exchange = {
      line: `${method} ${url.port}${url.pathname}${url.search}`,
      node: Number(url.port) - FIRST_PORT,
      headers: new Headers(init.headers),
      operations: operationsOf(method, url, body),
      sentMs,
    };
    this.exchanges.push(exchange);
    const fault = this.#faultOf(exchange);
    let reply: Reply | undefined;
    const isKeptOff =
      fault === "refused" || fault === "521" || fault === "502" || fault === "silence";
    if (upload && isKeptOff) void readTwice(upload);
    await nodes.sleep(oneWayMs);
    try {
      if (!isKeptOff) {
        const sent = {
          method,
          headers: exchange.headers,
          body: upload ? await copyOf(upload) : body,
        };
        const response = await nodes.fetch(url.href, sent);
        exchange.status = response.status;
        // The client waits out a rate limit, except with a stream whose beginning it no longer has.
        if (response.status === 429 && upload && (sent.body?.length ?? 0) > REPLAYED_BYTES_MAX)
          for (const operation of exchange.operations) operation.met = "rate_limited";
        const isLive = response.ok && url.pathname.startsWith("/v1/watch/");
        if (isLive && fault === undefined) return notingEnd(exchange, response);
        reply = await replyOf(response, isLive);
        noteResults(exchange, reply);
      }
    } finally {
      this.open--;
    }
    if (fault === "silence") this.#noteFault(exchange, fault);
    else await nodes.sleep(oneWayMs);
    if (fault === undefined) return this.#intact(reply as Reply);
    return await this.#damaged(exchange, fault, reply as Reply);
  }

  #faultOf({ node, operations }: Exchange): Fault | undefined {
    const { trouble, calls } = this.#scenario;
    if (this.#faults === "none" || !("fault" in trouble)) return undefined;
    if (trouble.kind !== "one failure")
      return trouble.kind === "all endpoints down" || node === 0 ? trouble.fault : undefined;
    const isTarget = ({ call, isWrite }: Operation): boolean =>
      (this.#faults === "all calls" || calls[call]?.isMarked === true) &&
      (isWrite || !trouble.sparesReads);
    if (!operations.some(isTarget) || operations.some(({ call }) => this.#hit.has(call)))
      return undefined;
    for (const { call } of operations) this.#hit.add(call);
    return trouble.fault;
  }

  #intact({ status, headers, body }: Reply): Response {
    if (body.length === 0) return new Response(null, { status, headers });
    if (this.#scenario.trouble.kind !== "large values" || this.#faults === "none")
      return new Response(body, { status, headers });
    const start = async (controller: ReadableStreamDefaultController): Promise<void> => {
      await this.#nodes.sleep(body.length / BYTES_PER_MS);
      controller.enqueue(body);
      controller.close();
    };
    return new Response(new ReadableStream({ start }), { status, headers });
  }

  #noteFault(exchange: Exchange, fault: Fault): void {
    for (const operation of exchange.operations) operation.met = fault;
  }

  async #damaged(exchange: Exchange, given: Fault, reply: Reply): Promise<Response> {
    if (given === "silence") return await new Promise<never>(() => undefined);
    const fault = given.endsWith("body") ? cutOf(given, reply) : given;
    this.#noteFault(exchange, fault);
    exchange.failedMs = this.#nodes.nowMs();
    switch (fault) {
      case "refused":
        throw fetchFailed({ code: "ECONNREFUSED", syscall: "connect" });
      case "lost response":
        throw fetchFailed({ code: "ECONNRESET" });
      case "broken body": {
        const pull = (): Promise<void> => Promise.reject(fetchFailed({ code: "UND_ERR_SOCKET" }));
        return new Response(new ReadableStream({ pull }), reply);
      }
      case "truncated body": {
        const headers = new Headers(reply.headers);
        headers.delete("content-length");
        return new Response(reply.body.slice(0, reply.body.length >> 1), { headers });
      }
      default:
        return new Response("A page of the proxy", { status: Number.parseInt(fault, 10) });
    }
  }
}

/** A node reports the failure of a watch in its stream. */
function notingEnd({ operations }: Exchange, response: Response): Response {
  const transform: Transformer<Uint8Array>["transform"] = (chunk, controller) => {
    const code = /^event: end\n.*"code":"(\w+)"/m.exec(decoder.decode(chunk))?.[1];
    if (code) for (const operation of operations) operation.met = code;
    controller.enqueue(chunk);
  };
  return new Response(response.body?.pipeThrough(new TransformStream({ transform })), response);
}

/** Of a watch, only the first chunk. */
async function replyOf(response: Response, isLive: boolean): Promise<Reply> {
  const { status, headers } = response;
  if (!isLive) return { status, headers, body: new Uint8Array(await response.arrayBuffer()) };
  const reader = (response.body as ReadableStream<Uint8Array>).getReader();
  const { value = [] } = await reader.read();
  await reader.cancel();
  return { status, headers, body: new Uint8Array(value) };
}

/** As a runtime does before it learns of a failure. The second read may outlast the attempt. */
async function readTwice(upload: ReadableStream): Promise<void> {
  const reader = upload.getReader();
  await Promise.allSettled([reader.read(), reader.read()]);
}

/** A response without a body can only be lost whole. A refusal that is truncated counts as a proxy's page. */
function cutOf(wanted: Fault, { status, body }: Reply): Fault {
  if (body.length === 0) return "lost response";
  return status === 200 ? wanted : "broken body";
}

/** As Node's fetch reports it. */
function fetchFailed(fields: { readonly code: string; readonly syscall?: string }): TypeError {
  return new TypeError("fetch failed", { cause: Object.assign(new Error(fields.code), fields) });
}

function operationsOf(method: string, url: URL, body: Body): Operation[] {
  const [, , route, , ...path] = url.pathname.split("/");
  let found: readonly { readonly op: string; readonly key: string }[] = [];
  if (route === "kv" || route === "watch") {
    const key = url.searchParams.get("key") ?? decodeURIComponent(path.join("/"));
    found = [{ op: method.toLowerCase(), key }];
  } else if (route === "keys") found = [{ op: "get", key: url.searchParams.get("prefix") ?? "" }];
  else if (route === "batch" || route === "transaction") found = JSON.parse(textOf(body)).ops;
  return found.flatMap(({ op, key }) => {
    const call = callIdOf(key);
    return call === undefined ? [] : { call, key, isWrite: op !== "get" };
  });
}

/** On Bun and Deno, the client sends a request with an add, a touch or a take as a stream. */
async function copyOf(body: RequestInit["body"]): Promise<Body> {
  if (typeof body === "string" || !body) return body || null;
  if (body instanceof Uint8Array) return body.slice();
  const bytes = new Uint8Array(await new Response(body).arrayBuffer());
  return bytes.length > 0 ? bytes : null;
}

function textOf(body: Body): string {
  return typeof body === "string" ? body : decoder.decode(body as Uint8Array);
}

function noteResults({ line, operations }: Exchange, { status, headers, body }: Reply): void {
  const isBatch = line.includes("/v1/batch/") && status === 200;
  const json = isBatch || status >= 500 ? JSON.parse(decoder.decode(body) || "{}") : {};
  const whole = { status, revision: Number(headers.get("gyre-revision")), error: json };
  for (const [index, operation] of operations.entries()) {
    const item: Item = isBatch ? json.results[index] : whole;
    if (item.status < 300 && operation.isWrite) operation.revision = item.revision || undefined;
    if (item.status === 500) operation.met = "internal";
    else if (item.status > 500)
      operation.met = `${item.error?.code}${item.error?.indeterminate ? ", indeterminate" : ""}`;
  }
}
