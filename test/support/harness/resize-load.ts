/** Open-loop load for a rebalancing cluster. Latencies and failures are recorded per phase. */
import { Agent, type IncomingMessage, request } from "node:http";
import { ask, jsonOf, parallel, until } from "./requests.ts";
import { Phase } from "./resize-phase.ts";

const BATCH_KEYS = 1_000;
const REGISTERS = 64;
const BATCHES_AT_ONCE = 2;
/** Four restored nodes decide their rows in 45 s on a busy machine. Frequent batches that fail would slow them further. */
const REBUILD_MS = 240_000;
const REBUILD_POLL_MS = 1_000;
const VALUE_BYTES = 100;
/** Longer than the server's deadline, so a timeout means that the server never responded. */
const TIMEOUT_MS = 10_000;
const TICK_MS = 5;
const STRICT = "consistency=quorum&sloppy=false";

interface Reply {
  readonly status: number;
  readonly body: string;
  readonly context: string | undefined;
}

/** A key with one writer, whose values only increase. */
interface Register {
  acknowledged: number;
  written: number;
  context: string | undefined;
  isBusy: boolean;
}

export class ResizeLoad {
  readonly phases: Phase[] = [];
  /** `lost`: acknowledged writes that are missing or wrong. `stale`: strict reads that returned a replaced value. */
  readonly lost: string[] = [];
  readonly stale: string[] = [];
  /** Error messages of failed requests. */
  readonly refusals: string[] = [];
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 256 });
  readonly #keys: number;
  readonly #registers: Register[] = Array.from({ length: REGISTERS }, () => ({
    acknowledged: 0,
    written: 0,
    context: undefined,
    isBusy: false,
  }));
  readonly #added: string[] = [];
  #urls: readonly string[];
  #count = 0;
  #open = 0;
  #timer: NodeJS.Timeout | null = null;
  #phase = new Phase("none");

  /** `keys` is the number of keys that `fill` writes. */
  constructor(urls: readonly string[], keys: number) {
    this.#urls = urls;
    this.#keys = keys;
  }

  get acknowledged(): number {
    return this.#added.length + this.#registers.reduce((sum, one) => sum + one.acknowledged, 0);
  }

  /** The number of keys that must exist. */
  get keys(): number {
    return (
      this.#keys + this.#added.length + this.#registers.filter((one) => one.written > 0).length
    );
  }

  /** Sends further requests to these nodes, as an operator would before removing the others. */
  turnTo(urls: readonly string[]): void {
    this.#urls = urls;
  }

  begin(name: string): Phase {
    this.#phase = new Phase(name);
    this.phases.push(this.#phase);
    return this.#phase;
  }

  async fill(): Promise<void> {
    const starts = Array.from({ length: Math.ceil(this.#keys / BATCH_KEYS) }, (_, at) => at);
    await parallel(starts, BATCHES_AT_ONCE, async (at) => {
      const first = at * BATCH_KEYS;
      let keys = Array.from({ length: Math.min(BATCH_KEYS, this.#keys - first) }, (_, i) =>
        keyOf(first + i),
      );
      // On a busy machine some puts of a batch may fail.
      await until("the cluster to be filled", async () => {
        const ops = keys.map((key) => {
          return { op: "put", key, value: Buffer.from(valueFor(key)).toString("base64") };
        });
        const results = await this.#batch(ops, at);
        keys = keys.filter((_, i) => results[i]?.status !== 204);
        return keys.length === 0 ? true : undefined;
      });
    });
  }

  /** Sends a batch to node `at`. Returns no results if the whole batch fails. */
  async #batch(
    ops: readonly object[],
    at: number,
  ): Promise<readonly { readonly status: number; readonly value?: string }[]> {
    const response = await ask(`${this.#urls[at % this.#urls.length]}/v1/batch/default`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ ops }),
    });
    if (response.status !== 200) return [];
    return jsonOf<{ results: { status: number; value?: string }[] }>(response).results;
  }

  start(perSecond: number): void {
    const startMs = performance.now();
    let sent = 0;
    this.#timer = setInterval(() => {
      const due = ((performance.now() - startMs) * perSecond) / 1_000;
      for (; sent < due; sent++) void this.#one(sent);
    }, TICK_MS);
  }

  async stop(): Promise<void> {
    if (this.#timer !== null) clearInterval(this.#timer);
    while (this.#open > 0) await new Promise((wake) => setTimeout(wake, TICK_MS));
  }

  /** Reads all that was acknowledged. REQUIRES: the load was stopped. */
  async verify(): Promise<void> {
    const keys = Array.from({ length: this.#keys }, (_, at) => keyOf(at)).concat(this.#added);
    const starts = Array.from({ length: Math.ceil(keys.length / BATCH_KEYS) }, (_, at) => at);
    await parallel(starts, BATCHES_AT_ONCE, async (at) => {
      let asked = keys.slice(at * BATCH_KEYS, (at + 1) * BATCH_KEYS);
      // Restored nodes fail requests until they have contacted each other.
      await until(
        "every key to be served",
        async () => {
          const ops = asked.map((key) => ({ op: "get", key }));
          const results = await this.#batch(ops, at);
          asked = asked.filter((key, i) => {
            const { status = 503, value = "" } = results[i] ?? {};
            if (status >= 500) return true;
            if (Buffer.from(value, "base64").toString() !== valueFor(key))
              this.lost.push(`get ${key}: ${status}, ${value.length} characters`);
            return false;
          });
          return asked.length === 0 ? true : undefined;
        },
        REBUILD_MS,
        REBUILD_POLL_MS,
      );
    });
    for (const at of this.#registers.keys()) await this.#readRegister(at);
  }

  close(): void {
    this.#agent.destroy();
  }

  async #one(number: number): Promise<void> {
    this.#open++;
    const url = this.#urls[number % this.#urls.length] as string;
    // A prime, so that each kind of request meets each node.
    const kind = number % 11;
    try {
      if (kind < 7) await this.#get(keyOf(Math.floor(Math.random() * this.#keys)), url);
      else if (kind === 7) await this.#readRegister(Math.floor(Math.random() * REGISTERS));
      else if (kind === 8) await this.#add(url);
      else await this.#writeRegister(Math.floor(Math.random() * REGISTERS), url);
    } finally {
      this.#open--;
    }
  }

  async #get(key: string, url: string): Promise<void> {
    const phase = this.#phase;
    const startMs = performance.now();
    const response = await this.#ask("GET", `${url}/v1/kv/default/${key}`);
    if (response === null) return;
    phase.noteGet(performance.now() - startMs);
    if (response.status === 200 && response.body === valueFor(key)) return;
    this.lost.push(`get ${key} at ${url}: ${response.status}, ${response.body.length} bytes`);
  }

  async #add(url: string): Promise<void> {
    const key = `added-${this.#count++}`;
    const response = await this.#ask("PUT", `${url}/v1/kv/default/${key}`, valueFor(key));
    if (response !== null) this.#added.push(key);
  }

  async #writeRegister(at: number, url: string): Promise<void> {
    const register = this.#registers[at] as Register;
    if (register.isBusy) return;
    register.isBusy = true;
    const path = `${url}/v1/kv/default/register-${at}?${STRICT}`;
    // A put that leaves siblings returns no context. That happens after a put that failed but was stored.
    if (register.acknowledged > 0) register.context ??= (await this.#ask("GET", path))?.context;
    const number = ++register.written;
    const response = await this.#ask("PUT", path, String(number), register.context);
    if (response !== null) {
      register.acknowledged = number;
      register.context = response.context;
    }
    register.isBusy = false;
  }

  async #readRegister(at: number): Promise<void> {
    const register = this.#registers[at] as Register;
    const floor = register.acknowledged;
    const url = this.#urls[(at + this.#count) % this.#urls.length];
    const response = await this.#ask("GET", `${url}/v1/kv/default/register-${at}?${STRICT}`);
    if (response === null) return;
    const shown = response.status === 404 ? 0 : Number(response.body);
    if (shown >= floor) return;
    this.stale.push(
      `register-${at} at ${url}: ${response.status} ${response.body}, want ${floor} or more`,
    );
  }

  /** Returns null if the request failed. */
  async #ask(method: string, url: string, body?: string, context?: string): Promise<Reply | null> {
    const phase = this.#phase;
    phase.asked++;
    const headers = context === undefined ? {} : { "gyre-context": context };
    let failure: string;
    try {
      const response = await this.#send(method, url, headers, body);
      if (response.status < 300 || response.status === 404) return response;
      failure = `${response.status} ${response.body}`;
    } catch (error) {
      failure = String(error);
    }
    phase.refused++;
    this.refusals.push(`${phase.name}: ${method} ${url}: ${failure.slice(0, 300)}`);
    return null;
  }

  #send(
    method: string,
    url: string,
    headers: Readonly<Record<string, string>>,
    body?: string,
  ): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const sent = request(url, { agent: this.#agent, method, headers, timeout: TIMEOUT_MS });
      sent.once("response", (response) => void read(response).then(resolve, reject));
      sent.once("timeout", () => sent.destroy(new Error("request timed out")));
      sent.once("error", (error: NodeJS.ErrnoException) => {
        // The node had just closed the idle connection. Retry, as any HTTP client would.
        const isStale = sent.reusedSocket && error.code === "ECONNRESET" && method === "GET";
        if (isStale) this.#send(method, url, headers, body).then(resolve, reject);
        else reject(error);
      });
      sent.end(body);
    });
  }
}

async function read(response: IncomingMessage): Promise<Reply> {
  const chunks: Buffer[] = [];
  for await (const chunk of response) chunks.push(chunk as Buffer);
  const context = response.headers["gyre-context"];
  return {
    status: response.statusCode ?? 0,
    body: Buffer.concat(chunks).toString("utf8"),
    context: typeof context === "string" ? context : undefined,
  };
}

function keyOf(number: number): string {
  return `key-${String(number).padStart(7, "0")}`;
}

function valueFor(key: string): string {
  return `${key}/`.repeat(Math.ceil(VALUE_BYTES / (key.length + 1))).slice(0, VALUE_BYTES);
}
