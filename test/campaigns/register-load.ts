/**
 * Write load for nodes that get killed, and its verification. New keys are written once. Registers are overwritten
 * blindly and must never revert to an older value.
 */
import { createHash } from "node:crypto";
import { LARGE_VALUE_BYTES } from "../../src/core/base/limits.ts";
import { ask, askWhenReady, jsonOf, parallel, until } from "../support/harness/requests.ts";
import { askLightly, type LightReply } from "./light-request.ts";

/** Key prefix of large values. */
const LARGE = "large";
const WRITERS = 64;
const READERS = 32;
const BATCH_KEYS = 500;
const BATCHES_AT_ONCE = 3;
const VALUE_BYTES_MAX = 2_000;
/** With `hasLarge`, one key in this many gets a large value. */
const KEYS_PER_LARGE = 5;
const LARGE_MORE_BYTES_MAX = 1_000_000;
/** Together the writers retry more than once per millisecond, so a node is under load as soon as it listens. */
const REFUSED_PAUSE_MS = 50;

/** A register may hold the last acknowledged value, or an unacknowledged one that may have been stored later. */
interface Register {
  acknowledged: string;
  readonly unacknowledged: Set<string>;
}

export class RegisterLoad {
  readonly #urlOf: (node: number) => string;
  readonly #restartExited: (() => Promise<void>) | undefined;
  readonly #nodes: number;
  readonly #seed: number;
  readonly #hasLarge: boolean;
  readonly #mayBeFull: boolean;
  readonly #registers = new Map<string, Register>();
  readonly acknowledged: string[] = [];
  /** Acknowledged writes that are missing or wrong. */
  readonly missing: string[] = [];
  /** Writes that were in flight when their node died, or that got a 503. Each may or may not be stored. */
  indeterminate = 0;
  /** Writes whose connection was refused. They are certainly not stored. */
  refused = 0;
  /** Writes that got a 507. They count as indeterminate too, since another replica may have stored them. */
  refusedAsFull = 0;
  #writing = false;
  #singles = 0;
  #random: number;

  constructor(options: {
    readonly nodes: number;
    readonly seed: number;
    readonly urlOf: (node: number) => string;
    /** Include large values. */
    readonly hasLarge?: boolean;
    /** A 507 is no unexpected response. */
    readonly mayBeFull?: boolean;
    /** Restarts nodes that have exited: any write may hit disk corruption. */
    readonly restartExited?: () => Promise<void>;
  }) {
    this.#nodes = options.nodes;
    this.#seed = options.seed;
    this.#hasLarge = options.hasLarge === true;
    this.#mayBeFull = options.mayBeFull === true;
    this.#urlOf = options.urlOf;
    this.#restartExited = options.restartExited;
    this.#random = options.seed >>> 0;
  }

  /** Writes until `acks` more puts are acknowledged, then runs `act` and keeps writing until it completes. */
  async writeUntil(round: number, acks: number, act: () => Promise<void>): Promise<void> {
    const actAt = this.acknowledged.length + acks;
    this.#writing = true;
    const writers = Array.from({ length: WRITERS }, (_, index) => this.#writer(round, index));
    try {
      await until("enough acknowledged writes", () =>
        this.acknowledged.length >= actAt ? true : undefined,
      );
      await act();
    } finally {
      this.#writing = false;
      await Promise.all(writers);
    }
  }

  /** One put of a new key at the first node. */
  async writeOne(): Promise<void> {
    const key = `single-${++this.#singles}`;
    if (await this.#put(this.#urlOf(0), key)) this.acknowledged.push(key);
  }

  async #writer(round: number, writer: number): Promise<void> {
    for (let step = 0; this.#writing; step++) {
      const url = this.#urlOf((writer + step) % this.#nodes);
      if (step % 4 === 3) await this.#overwrite(url, `register-${writer}`, `${round}.${step}`);
      else {
        const isLarge = this.#hasLarge && (writer + step) % KEYS_PER_LARGE === 0;
        const key = `${isLarge ? LARGE : "key"}-${round}-${writer}-${step}`;
        if (await this.#put(url, key)) this.acknowledged.push(key);
      }
    }
  }

  async #overwrite(url: string, key: string, value: string): Promise<void> {
    const register = this.#registers.get(key) ?? { acknowledged: "", unacknowledged: new Set() };
    this.#registers.set(key, register);
    register.unacknowledged.add(value);
    if (!(await this.#put(url, key, value))) return;
    register.acknowledged = value;
    register.unacknowledged.delete(value);
    // A single coordinator replaces its value. Blind writes at two coordinators are concurrent.
    if (this.#nodes === 1) register.unacknowledged.clear();
  }

  /** True when it was acknowledged. */
  async #put(url: string, key: string, value?: string): Promise<boolean> {
    const body = value ?? bytesOf(this.#seed, key);
    try {
      const response = await askLightly(addressOf(url, key), body);
      if (response.status === 204) return true;
      if (response.status === 507 && this.#mayBeFull) {
        this.refusedAsFull++;
        await new Promise((wake) => setTimeout(wake, REFUSED_PAUSE_MS));
      } else if (response.status !== 503)
        throw new Error(`PUT ${key}: ${response.status} ${response.body}`);
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
      // A dead node refuses at once. Without a pause the writers would take the CPU that its restart needs.
      await new Promise((wake) => setTimeout(wake, REFUSED_PAUSE_MS));
      if (isRefused(error)) {
        this.refused++;
        return false;
      }
    }
    this.indeterminate++;
    return false;
  }

  /** Reads these keys and all registers, round robin over the nodes. Adds wrong results to `missing`. */
  async verify(keys: readonly string[]): Promise<void> {
    const singles = keys.filter((key) => key.startsWith(LARGE));
    const small = keys.filter((key) => !key.startsWith(LARGE));
    // Even a few keys are spread over all nodes.
    const count = Math.max(this.#nodes, Math.ceil(small.length / BATCH_KEYS));
    const batches = [...Map.groupBy(small, (_, index) => index % count).values()];
    await parallel(batches, BATCHES_AT_ONCE, async (batch, index) => {
      const results = await this.#readBatch(index % this.#nodes, batch);
      for (const [at, key] of batch.entries()) {
        const got = results[at];
        // Only a key without an answer is read again: read repair could hide a wrong one.
        if (got === undefined || got.status === 503) singles.push(key);
        else this.#judge(key, got);
      }
    });
    await parallel(singles, READERS, async (key, index) => {
      this.#judge(key, await this.#read(index % this.#nodes, key));
    });
    await parallel([...this.#registers], READERS, async ([key, register], index) => {
      const got = await this.#read(index % this.#nodes, key);
      const value = got.status === 404 ? "" : got.body.toString();
      if (value === register.acknowledged || register.unacknowledged.has(value)) return;
      this.missing.push(`${key}: ${got.status} ${value}, want ${register.acknowledged}`);
    });
  }

  #judge(key: string, { status, body }: LightReply): void {
    if (status === 200 && this.isRight(key, body)) return;
    this.missing.push(`${key}: ${status}, ${body.length} bytes`);
  }

  /** Returns no results if the node is unavailable. */
  async #readBatch(node: number, keys: readonly string[]): Promise<LightReply[]> {
    const response = await ask(`${this.#urlOf(node)}/v1/batch/default`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ ops: keys.map((key) => ({ op: "get", key })) }),
    }).catch((error: unknown) => {
      if (error instanceof TypeError) return null;
      throw error;
    });
    if (response === null || response.status === 503) return [];
    if (response.status !== 200) throw new Error(`Batch: ${response.status} ${response.body}`);
    const { results } = jsonOf<{ results: { status: number; value?: string }[] }>(response);
    return results.map(({ status, value = "" }) => ({
      status,
      body: Buffer.from(value, "base64"),
    }));
  }

  async #read(node: number, key: string): Promise<LightReply> {
    const restartExited = this.#restartExited;
    if (restartExited === undefined) return await askLightly(addressOf(this.#urlOf(node), key));
    return await until("a node that answers", async () => {
      try {
        return await askWhenReady(addressOf(this.#urlOf(node), key));
      } catch (error) {
        if (!(error instanceof TypeError)) throw error;
        await restartExited();
        return undefined;
      }
    });
  }

  /** Forgets all writes, so that a permitted loss is not reported twice. */
  forget(): void {
    this.acknowledged.length = 0;
    this.#registers.clear();
  }

  valueFor(key: string): Buffer {
    return bytesOf(this.#seed, key);
  }

  isRight(key: string, body: Buffer): boolean {
    return body.equals(this.valueFor(key));
  }

  /** A linear congruential generator (Numerical Recipes), so that the seed determines when kills happen. */
  below(limit: number): number {
    this.#random = (Math.imul(this.#random, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.#random / 2 ** 32) * limit);
  }
}

function isRefused(error: TypeError): boolean {
  const { cause } = error;
  return cause instanceof Error && "code" in cause && cause.code === "ECONNREFUSED";
}

export function addressOf(url: string, key: string): string {
  return `${url}/v1/kv/default/${key}`;
}

/** Derives a key's value: 0 to VALUE_BYTES_MAX bytes, or a large value. */
function bytesOf(seed: number, key: string): Buffer {
  const digest = createHash("sha512").update(`${seed}/${key}`).digest();
  const bytes = key.startsWith(LARGE)
    ? LARGE_VALUE_BYTES + 1 + (digest.readUInt32LE(0) % LARGE_MORE_BYTES_MAX)
    : digest.readUInt16LE(0) % (VALUE_BYTES_MAX + 1);
  return Buffer.alloc(bytes, digest.subarray(2));
}
