/** Clients that put, get, delete, batch and list while nodes restart, and record each failure that no restart explains. */
import { createHash } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { type Asked, ask, jsonOf, parallel, until } from "../../support/harness/requests.ts";

/** How many keys `verify` reads at once. */
const READERS = 16;
const FAULTS_SHOWN = 16;
const VALUE_BYTES_MAX = 2_000;
/** One key in this many has a large value, which a node stores in a file. */
const LARGE_ONE_IN = 50;
const LARGE_BYTES = 700_000;
/** Written before the first restart, so that the released program has certainly stored some large values. */
const LARGE_KEYS = ["large-0", "large-1", "large-2"];
/** Written once, so every listing must show all of them. */
const LISTED = Array.from({ length: 50 }, (_, index) => `listed-${String(index).padStart(2, "0")}`);
/** More than a node starts at once, so that it runs the batch in slices. */
const BATCH_KEYS = 40;
/** One in so many steps of the clients also sends batches. */
const BATCH_ONE_IN = 200;
/** A prime, to spread a client's reads over all older keys. */
const OLDER_STRIDE = 7_919;
/** Without a pause, clients of a stopped node would take the CPU that its restart needs. */
const REFUSED_PAUSE_MS = 20;

export interface Pace {
  readonly clients: number;
  /** Before each step of a client. Without a pause, the clients slow everything else. */
  readonly pauseMs: number;
}

interface BatchResult {
  readonly status: number;
  readonly value?: string;
  readonly acks?: { readonly fallback: number };
}

export class UpgradeLoad {
  readonly #urls: string[] = [];
  /** Being stopped or started: requests to it may fail. */
  readonly #restarting = new Set<number>();
  /** Acknowledged, and not deleted since. */
  readonly #kept = new Set<string>();
  /** A delete was acknowledged. */
  readonly #deleted = new Set<string>();
  /** Never deleted, and acknowledged without a fallback, so every later get must find them. */
  readonly #lasting: string[] = [];
  /** Wrong responses, and failed requests to a node that was not being restarted. */
  readonly faults: string[] = [];
  answered = 0;
  /** Failed requests to a node that was being restarted. */
  excused = 0;
  /** Puts whose quorum included a fallback. Gets may miss them until the hint is delivered, so only `verify` reads them. */
  fallbackPuts = 0;
  /** Items of batches that succeeded. */
  batched = 0;
  #headers: Readonly<Record<string, string>> = {};
  #keys = 0;
  #steps = 0;
  #running = false;
  #clients: Promise<void>[] = [];

  /** From now on the node gets its share of the requests. */
  add(url: string): void {
    this.#urls.push(url);
  }

  get acknowledged(): number {
    return this.#kept.size + this.#deleted.size;
  }

  /** All requests carry the access token, if one is given. */
  async start({ clients, pauseMs }: Pace, token?: string): Promise<void> {
    if (token !== undefined) this.#headers = { authorization: `Bearer ${token}` };
    for (const key of [...LISTED, ...LARGE_KEYS]) {
      const request = { ...putOf(key), headers: this.#headers };
      const response = await ask(`${this.#urls[0]}/v1/kv/default/${key}`, request);
      if (response.status !== 204)
        throw new Error(`PUT ${key}: ${response.status} ${response.body}`);
    }
    for (const key of LARGE_KEYS) this.#kept.add(key);
    this.#lasting.push(...LARGE_KEYS);
    this.#running = true;
    this.#clients = Array.from({ length: clients }, (_, client) => this.#client(client, pauseMs));
  }

  async stop(): Promise<void> {
    this.#running = false;
    await Promise.all(this.#clients);
  }

  /** Resolves after `count` more responses. */
  async untilAnswered(count: number): Promise<void> {
    const enough = this.answered + count;
    try {
      await until(`${count} more responses`, () => (this.answered >= enough ? true : undefined));
    } catch (cause) {
      const last = this.faults.slice(-FAULTS_SHOWN).join("\n");
      throw new Error(`The load stands still. The last of ${this.faults.length} faults:\n${last}`, {
        cause,
      });
    }
  }

  /** Requests to the node may fail for as long as `act` takes. */
  async whileRestarting(node: number, act: () => Promise<unknown>): Promise<void> {
    this.#restarting.add(node);
    try {
      await act();
    } finally {
      this.#restarting.delete(node);
    }
  }

  /** Reads every key at every node. REQUIRES: the load was stopped, and no node keeps a hint. */
  async verify(): Promise<void> {
    for (const [node] of this.#urls.entries()) {
      await parallel([...this.#kept], READERS, async (key) => await this.#get(node, key));
      await parallel([...this.#deleted], READERS, async (key) => await this.#get(node, key));
      await this.#list(node);
    }
  }

  async #client(client: number, pauseMs: number): Promise<void> {
    for (let step = client; this.#running; step++) {
      if (pauseMs > 0) await sleep(pauseMs);
      const node = step % this.#urls.length;
      const key = `key-${this.#keys++}`;
      if (!(await this.#put(node, key))) continue;
      await this.#get((node + 1) % this.#urls.length, key);
      if (step % 7 === 0) await this.#delete(node, key);
      else this.#lasting.push(key);
      const older = this.#lasting[(step * OLDER_STRIDE) % this.#lasting.length];
      if (older !== undefined) await this.#get(node, older);
      if (step % 17 === 1) await this.#list(node);
      if (this.#steps++ % BATCH_ONE_IN === 0) await this.#batches(node);
    }
  }

  /** Puts new keys at one node, reads them at the next, and deletes some of them. */
  async #batches(node: number): Promise<void> {
    const keys = Array.from({ length: BATCH_KEYS }, () => `key-${this.#keys++}`);
    const puts = await this.#batch(node, "put", keys);
    for (const key of puts.keys()) this.#kept.add(key);
    const readable = keys.filter((key) => puts.get(key)?.acks?.fallback === 0);
    this.fallbackPuts += puts.size - readable.length;
    const reader = (node + 1) % this.#urls.length;
    for (const [key, { value }] of await this.#batch(reader, "get", readable)) {
      if (value !== bytesOf(key).toString("base64"))
        this.faults.push(`batched get ${key} at ${reader}: wrong value`);
    }
    const doomed = readable.filter((_, at) => at % 3 !== 0);
    this.#lasting.push(...readable.filter((_, at) => at % 3 === 0));
    for (const key of doomed) this.#kept.delete(key);
    for (const key of (await this.#batch(node, "delete", doomed)).keys()) this.#deleted.add(key);
  }

  /** Returns the results of the items that succeeded. Any other is a fault unless the node was being restarted. */
  async #batch(
    node: number,
    op: "put" | "get" | "delete",
    keys: readonly string[],
  ): Promise<Map<string, BatchResult>> {
    const succeeded = new Map<string, BatchResult>();
    if (keys.length === 0) return succeeded;
    const ops = keys.map((key) => ({
      op,
      key,
      ...(op === "put" && { value: bytesOf(key).toString("base64") }),
    }));
    const headers = { "content-type": "application/json" };
    const request = { method: "POST", headers, body: JSON.stringify({ ops }) };
    const wasRestarting = this.#restarting.has(node);
    const response = await this.#ask(node, "/v1/batch/default", request, [200]);
    if (response === null) return succeeded;
    const { results } = jsonOf<{ results: BatchResult[] }>(response);
    for (const [at, key] of keys.entries()) {
      const result = results[at];
      // A 404 is a wrong response, which no restart excuses.
      const isExcused = result?.status !== 404 && (wasRestarting || this.#restarting.has(node));
      if (result?.status === (op === "get" ? 200 : 204)) succeeded.set(key, result);
      else if (isExcused) this.excused++;
      else this.faults.push(`batched ${op} ${key} at ${node}: ${JSON.stringify(result)}`);
    }
    this.batched += succeeded.size;
    return succeeded;
  }

  /** Returns true if the put was acknowledged without a fallback. */
  async #put(node: number, key: string): Promise<boolean> {
    const response = await this.#ask(node, `/v1/kv/default/${key}`, putOf(key), [204]);
    if (response === null) return false;
    this.#kept.add(key);
    const usedFallback = /fallback=[1-9]/.test(response.headers.get("gyre-acks") ?? "");
    if (usedFallback) this.fallbackPuts++;
    return !usedFallback;
  }

  async #delete(node: number, key: string): Promise<void> {
    // Until the delete is acknowledged, the key may or may not exist.
    this.#kept.delete(key);
    const response = await this.#ask(node, `/v1/kv/default/${key}`, { method: "DELETE" }, [204]);
    if (response !== null) this.#deleted.add(key);
  }

  async #get(node: number, key: string): Promise<void> {
    const isKept = this.#kept.has(key);
    const response = await this.#ask(node, `/v1/kv/default/${key}`, {}, [200, 404]);
    if (response === null) return;
    const isRight = isKept
      ? response.status === 200 && response.body.equals(bytesOf(key))
      : response.status === 404;
    if (!isRight) this.faults.push(`get ${key} at ${node}: ${response.status}, want ${isKept}`);
  }

  async #list(node: number): Promise<void> {
    const response = await this.#ask(node, "/v1/keys/default?prefix=listed-", {}, [200]);
    if (response === null) return;
    const names = jsonOf<{ keys: { name: string }[] }>(response).keys.map(({ name }) => name);
    if (names.join() !== LISTED.join()) this.faults.push(`list at ${node}: ${names.join()}`);
  }

  /** Null when the request failed, which is a fault unless the node was being restarted. */
  async #ask(node: number, path: string, asked: Asked, wanted: readonly number[]) {
    const wasRestarting = this.#restarting.has(node);
    let failure: string;
    try {
      const response = await ask(`${this.#urls[node]}${path}`, {
        ...asked,
        headers: { ...asked.headers, ...this.#headers },
      });
      if (wanted.includes(response.status)) {
        this.answered++;
        return response;
      }
      failure = `${response.status} ${response.body}`;
    } catch (error) {
      failure = error instanceof Error ? `${error.message}: ${String(error.cause)}` : String(error);
    }
    if (wasRestarting || this.#restarting.has(node)) {
      this.excused++;
      await sleep(REFUSED_PAUSE_MS);
    } else this.faults.push(`${asked.method ?? "GET"} ${path} at ${node}: ${failure}`);
    return null;
  }
}

function putOf(key: string): Asked {
  return { method: "PUT", body: new Uint8Array(bytesOf(key)) };
}

/** A value is derived from its key, so the load need not remember it. */
function bytesOf(key: string): Buffer {
  const digest = createHash("sha512").update(key).digest();
  const number = digest.readUInt32LE(2);
  const isLarge = LARGE_KEYS.includes(key) || number % LARGE_ONE_IN === 0;
  return Buffer.alloc(isLarge ? LARGE_BYTES : digest.readUInt16LE(0) % VALUE_BYTES_MAX, digest);
}
