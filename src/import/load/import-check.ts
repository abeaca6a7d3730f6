/**
 * Checks at the end of an import that its target is unchanged and still holds what it acknowledged. It reads back a
 * sample, because stdin and live stores cannot be read twice, and all keys may not fit in memory.
 */
import type { GyreClient } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import type { BatchOptions } from "../../client/contract/types.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { createBackoff, isTransient } from "../../program/remote/backoff.ts";
import { isRetryable } from "../../program/remote/bulk-target.ts";
import type { PacedGuard } from "../../program/remote/target-guard.ts";
import type { BulkItem } from "../formats/bulk-item.ts";
import type { Outcome } from "./import-put.ts";

/** The sample fits one batch: its keys, and its values in base64. */
const SAMPLE_KEYS_MAX = 1000;
const SAMPLE_CHARS_MAX = 48 * 1024 * 1024;
/** A key this close to its expiry is not looked for: by the cluster's clock it may have expired. */
const EXPIRY_MARGIN_MS = 60_000;
/** With a weak consistency, a read may reach a replica before the write does. */
const REPLICA_LAG_MS = 5_000;
const READ_TIMEOUT_MS = 60_000;

interface Sampled {
  readonly chars: number;
  readonly expiresMs: number;
}

/** Every n-th acknowledged key, where n doubles whenever the sample is full. */
export class KeySample {
  readonly #entries = new Map<string, Sampled>();
  #chars = 0;
  #stride = 1;
  #offered = 0;

  /** `sentMs`: a wall time before the item was put. */
  add({ key, value, expires, ttl }: BulkItem, sentMs: number): void {
    const earlier = this.#entries.get(key);
    if (earlier === undefined && this.#offered++ % this.#stride !== 0) return;
    const lifeMs = ttl === undefined ? Number.POSITIVE_INFINITY : ttl * 1000;
    const expiresMs = expires === undefined ? sentMs + lifeMs : expires * 1000;
    this.#entries.set(key, { chars: value.length, expiresMs });
    this.#chars += value.length - (earlier?.chars ?? 0);
    while (this.#isOverfull()) this.#halve();
  }

  /** REQUIRES: `keysMax` is at least 1. */
  shrinkTo(keysMax: number): void {
    while (this.#entries.size > keysMax) this.#halve();
  }

  liveKeys(nowMs: number): string[] {
    return [...this.#entries]
      .filter(([, { expiresMs }]) => expiresMs > nowMs + EXPIRY_MARGIN_MS)
      .map(([key]) => key);
  }

  #isOverfull(): boolean {
    const { size } = this.#entries;
    return size > SAMPLE_KEYS_MAX || (size > 1 && this.#chars > SAMPLE_CHARS_MAX);
  }

  #halve(): void {
    this.#stride *= 2;
    for (const [at, [key, { chars }]] of [...this.#entries].entries()) {
      if (at % 2 === 0) continue;
      this.#entries.delete(key);
      this.#chars -= chars;
    }
  }
}

export interface CheckOptions {
  readonly client: GyreClient;
  readonly guard: PacedGuard;
  readonly batchOptions: BatchOptions;
  /** How long to retry an item after a transient error. */
  readonly retryBudgetMs: number;
  /** True once no new batch may start. */
  readonly isStopped: () => boolean;
}

export interface Checked {
  readonly sampled: number;
  readonly missing: readonly string[];
  /** Keys of the sample for which the cluster gave no answer, as to a token that may only write. */
  readonly unread: number;
}

/** @throws TargetChangedError; the client's errors if the target cannot be confirmed within the retry budget. */
export async function checkImported(
  world: Pick<Platform, "clock" | "random">,
  sample: KeySample,
  options: CheckOptions,
): Promise<Checked> {
  const { guard, retryBudgetMs, isStopped } = options;
  sample.shrinkTo(guard.pace.size(SAMPLE_KEYS_MAX));
  const failures = createBackoff(world, retryBudgetMs);
  const lag = createBackoff(world, REPLICA_LAG_MS);
  const found = new Set<string>();
  for (;;) {
    const keys = sample.liveKeys(world.clock.wallMs()).filter((key) => !found.has(key));
    let results: readonly Outcome[];
    try {
      results = await guard.run(() => readKeys(keys, options), keys.length);
    } catch (error) {
      if (isRetryable(error) && !isStopped() && (await failures.pause(error))) continue;
      throw error;
    }
    const statuses = results.map(({ status }) => status);
    const sampled = found.size + keys.length;
    for (const [at, key] of keys.entries()) if (statuses[at] === 200) found.add(key);
    const missing = keys.filter((_, at) => statuses[at] === 404);
    const mayChange = async (): Promise<boolean> =>
      statuses.some(isTransient)
        ? await failures.pause(results)
        : missing.length > 0 && (await lag.pause());
    if (isStopped() || !(await mayChange()))
      return { sampled, missing, unread: sampled - found.size - missing.length };
  }
}

async function readKeys(
  keys: readonly string[],
  { client, batchOptions }: CheckOptions,
): Promise<readonly Outcome[]> {
  if (keys.length === 0) return [];
  const gets = keys.map((key) => ({ op: "get", key }) as const);
  try {
    const options = { ...batchOptions, timeoutMs: READ_TIMEOUT_MS, conflict: "latest" } as const;
    return await client.batch(gets, options);
  } catch (error) {
    if (!(error instanceof GyreError) || error.code !== "forbidden") throw error;
    return keys.map(() => ({ status: error.status }));
  }
}
