/** The engine of `gyre import`: sends items in batches, with bounded memory and concurrency. */

import { mayBeExecuted } from "../../client/transport/failures.ts";
import { CliError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { createBackoff, isTransient } from "../../program/remote/backoff.ts";
import { isRetryable } from "../../program/remote/bulk-target.ts";
import { OverloadThrottle } from "../../program/remote/throttle.ts";
import type { BulkItem, ItemFault, ParsedItem, RawItem } from "../formats/bulk-item.ts";
import type { CheckOptions, KeySample } from "./import-check.ts";
import { findStored } from "./import-compare.ts";
import type { ImportJournal } from "./import-journal.ts";
import { isLong, type Outcome, putItems } from "./import-put.ts";

/** Base64 characters per batch. A single item may exceed it. */
const BATCH_CHARS_MAX = 4 * 1024 * 1024;
/** The same for all batches in flight. A single batch may exceed it. */
const FLIGHT_CHARS_MAX = 48 * 1024 * 1024;
const BATCH_TIMEOUT_MS = 60_000;

/**
 * Why an item was not imported: it could not be read from the input, the cluster refused it for good, or the cluster
 * did not acknowledge it in time. Only for the last is it enough to run the import again.
 */
export type FaultCause = "input" | "refused" | "unacknowledged";

export interface ImportOptions extends CheckOptions {
  readonly journal: ImportJournal;
  /** Receives the acknowledged items. */
  readonly sample: KeySample;
  readonly ifAbsent: boolean;
  readonly batchItems: number;
  readonly concurrency: number;
  readonly onFault: (fault: ItemFault, cause: FaultCause) => void;
  readonly onProgress: (counts: ImportCounts) => void;
}

export interface ImportCounts {
  /** Acknowledged by this import. */
  imported: number;
  /** Stored by an earlier import, according to the journal or the store. */
  resumed: number;
  /** Not stored because of `--if-absent`: their keys had a value. */
  kept: number;
  /** Expired before they could be stored. */
  expired: number;
  /** Malformed, refused, or not acknowledged in time. */
  failed: number;
}

interface Attempt {
  readonly again: readonly BulkItem[];
  readonly reason: string;
  /** For the backoff: the error, or the results. */
  readonly failure: unknown;
}

type World = Pick<Platform, "clock" | "random">;

/**
 * @throws GyreError if the server rejects whole batches (no such namespace), so that nothing can succeed.
 * @throws CliError if the items do not match the journal, or the cluster or the namespace was replaced.
 */
export async function runImport(
  world: World,
  items: AsyncIterable<ParsedItem>,
  options: ImportOptions,
): Promise<ImportCounts> {
  return await new ImportRun(world, options).run(items);
}

class ImportRun {
  readonly #world: World;
  readonly #options: ImportOptions;
  readonly #throttle: OverloadThrottle;
  readonly #counts: ImportCounts = { imported: 0, resumed: 0, kept: 0, expired: 0, failed: 0 };
  readonly #inFlight = new Set<Promise<void>>();
  /** Items with an attempt of unknown outcome, about which the refusal of a retry says nothing. */
  readonly #uncertain = new WeakSet<BulkItem>();
  readonly #keysInFlight = new Set<string>();
  /** Failed items by key. Storing a later item with the same key supersedes them. */
  readonly #failedByKey = new Map<string, BulkItem[]>();
  /**
   * Keys that were put out of input order, with the time of the put as `ImportJournal.covers` reports it (infinite for
   * this import). Such a put overwrote any later item with the same key, which may not have been put again yet.
   */
  readonly #putLate = new Map<string, number>();
  /** Items that are put again and are already in the journal. */
  readonly #putAgain = new Set<BulkItem>();
  #error: unknown;
  #batch: BulkItem[] = [];
  #batchChars = 0;
  #flightChars = 0;

  constructor(world: World, options: ImportOptions) {
    this.#world = world;
    this.#options = options;
    this.#throttle = new OverloadThrottle(world.clock, options.concurrency);
  }

  async run(items: AsyncIterable<ParsedItem>): Promise<ImportCounts> {
    try {
      for await (const parsed of items) {
        if (this.#isOver()) break;
        // Include malformed items: one in the position of an acknowledged item shows that the file has changed.
        const raw = parsed.status === "item" ? parsed.item.raw : parsed.fault.raw;
        const doneAt = raw === null ? 0 : this.#doneAt(raw);
        if (doneAt > 0) {
          if (parsed.status === "fault") continue;
          const { key } = parsed.item;
          if ((this.#putLate.get(key) ?? 0) <= doneAt) {
            this.#notePut(key, doneAt);
            continue;
          }
          // An earlier item with this key was fixed since, and overwrote this one.
          this.#putAgain.add(parsed.item);
        }
        if (parsed.status === "fault") this.#fail(parsed.fault, "input");
        else await this.#take(parsed.item);
        // A slow source may take minutes to fill a batch.
        this.#options.onProgress(this.#counts);
      }
      if (!this.#isOver()) {
        this.#options.journal.expectEnd();
        await this.#flush();
      }
    } finally {
      await Promise.all(this.#inFlight);
    }
    if (this.#error !== undefined) throw this.#error;
    return this.#counts;
  }

  #isOver(): boolean {
    return this.#options.isStopped() || this.#error !== undefined;
  }

  #doneAt(raw: RawItem): number {
    const { journal, onProgress } = this.#options;
    const doneAt = journal.covers(raw);
    if (doneAt === 0) return 0;
    this.#counts.resumed = journal.confirmed;
    onProgress(this.#counts);
    return doneAt;
  }

  #notePut(key: string, at: number): void {
    if (at > this.#options.journal.oldestAhead) this.#putLate.set(key, at);
  }

  async #take(item: BulkItem): Promise<void> {
    if (this.#isExpired(item)) {
      this.#counts.expired += 1;
      return;
    }
    this.#notePut(item.key, Number.POSITIVE_INFINITY);
    // The later of two items with the same key must win, so wait until the earlier one has settled.
    if (this.#keysInFlight.has(item.key)) {
      await this.#flush();
      await Promise.all(this.#inFlight);
    }
    const isFull =
      this.#batch.length >= this.#options.guard.pace.size(this.#options.batchItems) ||
      this.#batchChars + item.value.length > BATCH_CHARS_MAX;
    if (isFull || isLong(item)) await this.#flush();
    this.#batch.push(item);
    this.#batchChars += item.value.length;
    this.#keysInFlight.add(item.key);
    if (isLong(item)) await this.#flush();
  }

  #isExpired({ expires }: BulkItem): boolean {
    return expires !== undefined && expires * 1000 <= this.#world.clock.wallMs();
  }

  /** Sends the current batch as soon as the in-flight limits allow. */
  async #flush(): Promise<void> {
    if (this.#batch.length === 0) return;
    const chars = this.#batchChars;
    while (this.#isFlightFull(chars)) await Promise.race(this.#inFlight);
    // Batches that queued for a rate limit would all have to be sent before the import could stop.
    await this.#options.guard.pace.turn(0);
    const batch = this.#batch;
    this.#batch = [];
    this.#batchChars = 0;
    this.#flightChars += chars;
    const sending = this.#send(batch)
      .catch((error: unknown) => {
        this.#error ??= error;
      })
      .finally(() => {
        this.#inFlight.delete(sending);
        this.#flightChars -= chars;
      });
    this.#inFlight.add(sending);
  }

  #isFlightFull(chars: number): boolean {
    const { size } = this.#inFlight;
    if (size >= this.#options.concurrency) return true;
    return size > 0 && this.#flightChars + chars > FLIGHT_CHARS_MAX;
  }

  async #send(batch: readonly BulkItem[]): Promise<void> {
    const acknowledged: BulkItem[] = [];
    const kept: BulkItem[] = [];
    const sentMs = this.#world.clock.wallMs();
    let stored: ReadonlySet<BulkItem> = new Set();
    try {
      stored = await this.#findStored(batch);
      let open: readonly BulkItem[] = batch.filter((item) => !stored.has(item));
      const backoff = createBackoff(this.#world, this.#options.retryBudgetMs, this.#throttle);
      while (open.length > 0) {
        const outcome = await this.#attempt(open, acknowledged, kept);
        open = outcome.again;
        if (open.length === 0) break;
        const mayTryAgain = !this.#options.isStopped() && (await backoff.pause(outcome.failure));
        if (mayTryAgain) continue;
        for (const item of open) this.#failItem(item, outcome.reason, "unacknowledged");
        break;
      }
    } finally {
      for (const item of acknowledged) this.#options.sample.add(item, sentMs);
      this.#counts.imported += acknowledged.length;
      this.#counts.resumed += stored.size;
      this.#counts.kept += kept.length;
      await this.#settle(batch, [...stored, ...acknowledged, ...kept]);
    }
  }

  async #findStored(batch: readonly BulkItem[]): Promise<ReadonlySet<BulkItem>> {
    const { client, guard, journal, batchOptions } = this.#options;
    const items = batch.filter((item) => journal.mayBeStored(item.raw));
    return await findStored(client, guard, items, { timeoutMs: BATCH_TIMEOUT_MS, ...batchOptions });
  }

  /** Retrying a put with an unknown outcome is safe: either attempt writes the same bytes to the same key. */
  async #attempt(
    items: readonly BulkItem[],
    acknowledged: BulkItem[],
    kept: BulkItem[],
  ): Promise<Attempt> {
    const { client, guard, batchOptions, ifAbsent } = this.#options;
    const options = { timeoutMs: BATCH_TIMEOUT_MS, ...batchOptions, ifAbsent };
    let results: readonly Outcome[];
    try {
      results = await this.#throttle.run(() =>
        guard.run(() => putItems(client, items, options), items.length),
      );
    } catch (error) {
      if (!isRetryable(error)) throw error;
      if (mayBeExecuted(error)) for (const item of items) this.#uncertain.add(item);
      return { again: items, reason: error.message, failure: error };
    }
    const again: BulkItem[] = [];
    let reason = "";
    for (const [index, item] of items.entries()) {
      const result = results[index];
      if (result?.error?.["indeterminate"] === true) this.#uncertain.add(item);
      if (result !== undefined && result.status >= 200 && result.status < 300)
        acknowledged.push(item);
      else if (result?.status === 412) kept.push(item);
      else if (result === undefined || isTransient(result.status)) {
        again.push(item);
        reason = describe(result);
      } else if (this.#isExpired(item)) {
        // The server rejects an item that expired in transit.
        this.#counts.expired += 1;
      } else if (result.error?.["code"] === "quota_exceeded") {
        // Every further item would fail too. The journal lets the same command go on later.
        this.#error ??= new CliError(`${describe(result)}. Run the command again afterwards`);
      } else this.#failItem(item, describe(result), "refused");
    }
    return { again, reason, failure: results };
  }

  /** `done`: the items of the batch whose keys are now in the store. */
  async #settle(batch: readonly BulkItem[], done: readonly BulkItem[]): Promise<void> {
    for (const item of batch) this.#keysInFlight.delete(item.key);
    const voided: BulkItem[] = [];
    for (const item of done) {
      const earlier = this.#failedByKey.get(item.key);
      if (earlier === undefined) continue;
      // Journal the failed items too: importing them later would overwrite the newer value.
      this.#failedByKey.delete(item.key);
      for (const failed of earlier) voided.push(failed);
    }
    const news = [...done, ...voided].filter((item) => !this.#putAgain.delete(item));
    await this.#options.journal.record(news.map((item) => item.raw));
    this.#options.onProgress(this.#counts);
  }

  #failItem(item: BulkItem, reason: string, cause: FaultCause): void {
    const earlier = this.#failedByKey.get(item.key);
    if (earlier === undefined) this.#failedByKey.set(item.key, [item]);
    else earlier.push(item);
    const note = this.#uncertain.has(item) ? " (an attempt may have stored it)" : "";
    this.#fail({ raw: item.raw, key: item.key, reason: reason + note }, cause);
  }

  #fail(fault: ItemFault, cause: FaultCause): void {
    this.#counts.failed += 1;
    this.#options.onFault(fault, cause);
  }
}

function describe(result: Outcome | undefined): string {
  if (result === undefined) return "missing from the server's response";
  const { detail, code } = result.error ?? {};
  return `${String(detail ?? `status ${result.status}`)}${code === undefined ? "" : ` (${String(code)})`}`;
}
