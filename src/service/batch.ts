/** Runs independent operations in one namespace, each under the rules of the single operation. */

import { hideTokens } from "../core/access/access-token.ts";
import type { Caller } from "../core/access/fair-shares.ts";
import type { Permit } from "../core/access/permit.ts";
import { concatBytes, isBytes } from "../core/base/bytes.ts";
import { counted } from "../core/base/counted.ts";
import { BATCH_BYTES_MAX, BATCH_UNSLICED_OPS_MAX, LARGE_VALUE_BYTES } from "../core/base/limits.ts";
import type { Session } from "../core/records/session.ts";
import type {
  ChangeOutcome,
  GetFound,
  PutOutcome,
  PutRequest,
} from "../replication/replica/requests.ts";
import type { Patience } from "./admission/admission.ts";
import { changeRequest, demandChanges, sendChange } from "./changes.ts";
import { conditionsOf } from "./conditions.ts";
import type { Running } from "./entry.ts";
import type {
  Arrival,
  BatchItemInput,
  ChangeFields,
  NamespaceInput,
  Options,
  ValueFields,
} from "./inputs.ts";
import {
  atomicPut,
  checkWrite,
  hasWriteId,
  refuseIfLate,
  retriedBytesMaxOf,
  valueBytesMaxOf,
} from "./kinds.ts";
import type { AuditedClient, KeyOperation, Sender } from "./operation.ts";
import {
  type Changed,
  changeOutcome,
  type ReadOutcome,
  readOutcome,
  type WriteOutcome,
  writeOutcome,
} from "./outcomes.ts";
import type { ServiceParts } from "./parts.ts";
import { checkQuota } from "./quota.ts";
import { receiptOr } from "./receipts.ts";
import { invalid, overloaded, Refusal, refusalOf } from "./refusal.ts";
import {
  findOpenNamespace,
  type KeyTarget,
  keyRequest,
  keyTarget,
  type NamespaceView,
  sessionOf,
  type Terms,
  termsOf,
} from "./targets.ts";
import { TimeSlice } from "./time-slice.ts";
import { type ReceivedValue, timeoutForBytesMs, ValueIntake } from "./value-intake.ts";
import { PutDraft, tombstone } from "./writes.ts";

export type ItemOutcome = ReadOutcome | WriteOutcome | Changed;

export interface BatchInput<Result> extends NamespaceInput, Sender {
  /** Called once the permit and the session have passed. */
  open(): BatchSource<Result>;
}

export interface BatchSource<Result> extends Arrival {
  readonly reads?: Options;
  readonly writes?: Options;
  /** Each operation that starts in time gets a whole timeout, for a caller that waits longer than one batch. */
  readonly mayEndLate?: true;
  /** Gets whose results would make the response larger are refused. It cannot raise BATCH_BYTES_MAX. */
  readonly responseBytesMax?: number | undefined;
  /** For the log. */
  readonly requestId?: string;
  /** Receives all operations, and reports the size of the request. The interface limits both. */
  receive(
    caller: Caller,
  ): Promise<{ readonly operations: readonly BatchItemInput[]; readonly bytes: number }>;
  /** How many bytes of the response a value of this length takes. */
  valueCost(bytes: number): number;
  /** Called as each operation ends, so that values can be opened in time and records are not kept in memory. */
  render(outcome: ItemOutcome): Result;
}

export interface BatchDone<Result> {
  readonly kind: "batch";
  /** In the order of the operations. */
  readonly results: readonly Result[];
  readonly session: Session | null;
}

/** Slices start within this share of the timeout. A later write would likely end with an unknown outcome. */
const START_SHARE = 0.9;
/** The assumed size of a value until the first get of the batch has returned. */
const READ_BYTES_GUESS = 2048;
/** Approximate size of a result without its value, metadata and context. */
const RESULT_OVERHEAD_BYTES = 512;

interface Batch<Result> {
  readonly parent: Running;
  readonly permit: Permit;
  readonly caller: Caller;
  readonly source: BatchSource<Result>;
  readonly view: NamespaceView;
  readonly reads: Terms;
  readonly writes: Terms;
  /** As the request brought it: operations do not depend on each other. */
  readonly session: Session | null;
  /** Monotonic. No operation starts after it, because the client has given up by then. */
  readonly deadlineMs: number;
  /** Of each item. */
  readonly client: Required<Omit<Patience & AuditedClient, "timeoutMs">>;
}

/**
 * Each item passes the entry as a part of `parent`. `waitedMs` counts against the timeout.
 * @throws Refusal when the batch as a whole is refused.
 */
export async function runBatch<Result>(
  parts: ServiceParts,
  parent: Running,
  permit: Permit,
  input: BatchInput<Result>,
  waitedMs = 0,
): Promise<BatchDone<Result>> {
  const session = sessionOf(parts, input);
  const source = input.open();
  const queuedMs = parent.waitedMs;
  const view = await findOpenNamespace(parts, permit, input.namespace, parent);
  const lookupMs = parent.waitedMs - queuedMs;
  const reads = termsOf(source.reads, view, "r");
  const writes = termsOf(source.writes, view, "w");
  parent.receiving();
  const caller = { namespace: view.entry.name, tokenId: permit.id };
  const { operations, bytes } = await source.receive(caller);
  parent.received();
  parent.chargeItems(operations.length);
  const { requestTimeoutMs, env } = parts;
  const timeoutMs =
    bytes > LARGE_VALUE_BYTES
      ? timeoutForBytesMs(requestTimeoutMs, bytes)
      : parent.timeoutMs(requestTimeoutMs);
  const deadlineMs = env.clock.monotonicMs() + timeoutMs - waitedMs - lookupMs;
  const startByMs = deadlineMs - (1 - START_SHARE) * timeoutMs;
  const client = {
    isGone: () => input.isGone?.() === true,
    remote: () => input.remote?.() ?? { address: null },
    waitMaxMs: () => startByMs - env.clock.monotonicMs(),
  };
  const batch = {
    parent,
    permit,
    caller,
    source,
    view,
    reads,
    writes,
    session,
    deadlineMs,
    client,
  };
  const run = new BatchRun(parts, batch);
  if (view.entry.kind === undefined) refuseDuplicates(operations);
  return await run.run(operations);
}

/** In a plain namespace all operations run concurrently, so two on one key would have no defined order. */
function refuseDuplicates(operations: readonly BatchItemInput[]): void {
  const seen = new Map<string | null, number>();
  operations.forEach(({ key }, index) => {
    const earlier = seen.get(key);
    if (earlier !== undefined && key !== null) {
      throw invalid(`Operations ${earlier} and ${index} have the same key: want each key once`);
    }
    seen.set(key, index);
  });
}

class BatchRun<Result> {
  readonly #parts: ServiceParts;
  readonly #batch: Batch<Result>;
  readonly #timeSlice: TimeSlice;
  /** The limit of the response, as far as gets are concerned. */
  readonly #responseBytesMax: number;
  #responseBytes = 0;
  /** The gets that have returned. */
  #reads = 0;
  #operations = 0;
  #isBulk = false;
  #skippedResult: Result | undefined;
  /** Includes the operations that have ended. */
  #session: Session | null;
  /** Unless the namespace is plain: by key, the last operation that was started, which the next one waits for. */
  readonly #lastOfKey = new Map<string | null, Promise<void>>();
  /** The keys of writes that may still take effect. A later operation on such a key could overtake the write. */
  readonly #unsettledKeys = new Set<string>();
  /** By key: what a touch that wrote nothing has read. If the next operation is a get, it takes no round trip. */
  readonly #justRead = new Map<string, GetFound>();

  constructor(parts: ServiceParts, batch: Batch<Result>) {
    this.#parts = parts;
    this.#batch = batch;
    this.#timeSlice = new TimeSlice(parts.env.clock);
    this.#session = batch.session;
    const { responseBytesMax = BATCH_BYTES_MAX } = batch.source;
    this.#responseBytesMax = Math.min(responseBytesMax, BATCH_BYTES_MAX);
  }

  async run(operations: readonly BatchItemInput[]): Promise<BatchDone<Result>> {
    const results = new Array<Result>(operations.length);
    const startNow = async (index: number): Promise<void> => {
      results[index] = await this.#execute(operations[index] as BatchItemInput);
    };
    const startInOrder = (index: number): Promise<void> => {
      const { key } = operations[index] as BatchItemInput;
      const ended = this.#lastOfKey.get(key)?.then(() => startNow(index)) ?? startNow(index);
      this.#lastOfKey.set(key, ended);
      return ended;
    };
    const start = this.#batch.view.entry.kind === undefined ? startNow : startInOrder;
    this.#operations = operations.length;
    this.#isBulk = operations.length > BATCH_UNSLICED_OPS_MAX;
    if (this.#isBulk) {
      const { client, caller } = this.#batch;
      await this.#parts.store.inSlices({
        caller,
        count: operations.length,
        timeoutMs: Math.max(0, client.waitMaxMs()),
        bytesOf: (index) => this.#bytesOf(operations[index] as BatchItemInput),
        start,
        skip: (index) => {
          this.#parts.entry.noteOverloaded(caller.namespace);
          results[index] = this.#skipped();
        },
      });
    } else {
      const running: Promise<void>[] = [];
      for (const index of operations.keys()) {
        while (this.#timeSlice.shouldPause) await this.#timeSlice.pause();
        running.push(start(index));
      }
      await Promise.all(running);
    }
    return { kind: "batch", results, session: this.#session };
  }

  #skipped(): Result {
    this.#skippedResult ??= this.#batch.source.render(notStarted());
    return this.#skippedResult;
  }

  /** An operation without a value is taken to return as much as the gets of this batch have so far. */
  #bytesOf({ valueBytes = 0 }: BatchItemInput): number {
    if (valueBytes > 0) return valueBytes;
    return this.#reads === 0 ? READ_BYTES_GUESS : Math.ceil(this.#responseBytes / this.#reads);
  }

  async #execute(item: BatchItemInput): Promise<Result> {
    const { parent, permit, view, source, client } = this.#batch;
    // Slices start one after another, so the client may leave in between.
    if (this.#isBulk && client.isGone()) return this.#skipped();
    let writtenKey: string | null = null;
    try {
      const { kind, key, valueBytes = 0 } = item;
      if (key === null) throw invalid('Cannot read "key": want a string');
      if (kind !== "get") writtenKey = key;
      const operation = { kind, permit, namespace: view.entry.name, key, client, valueBytes };
      const done = await this.#parts.entry.run(operation, parent, (running) =>
        this.#start(running, item),
      );
      return done instanceof Refusal ? source.render(done) : done;
    } catch (error) {
      if (error instanceof Refusal) return source.render(error);
      const refusal = refusalOf(error) ?? this.#bug(error, writtenKey !== null);
      if (writtenKey !== null && refusal.extra["indeterminate"] === true) {
        this.#unsettledKeys.add(writtenKey);
      }
      return source.render(refusal);
    }
  }

  /** Logs the error. A write may have got to any point. */
  #bug(error: unknown, isWrite: boolean): Refusal {
    const { requestId } = this.#batch.source;
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.#parts.env.logger.error("batch-item-failed", {
      ...(requestId !== undefined && { requestId }),
      error: hideTokens(text),
    });
    const extra = isWrite ? { indeterminate: true } : {};
    return new Refusal("internal", "The node hit a bug and logged it", extra);
  }

  /** @throws Refusal */
  #start(running: Running<KeyOperation>, item: BatchItemInput): Promise<Result> {
    const { view, session } = this.#batch;
    const { kind, key } = running.operation;
    if (this.#unsettledKeys.has(key)) throw notAfterUnsettled();
    // An operation on a counter must see the earlier ones on its key.
    const seen = view.entry.kind === undefined ? session : this.#session;
    const target = keyTarget(this.#parts, view, running, seen);
    const justRead = this.#justRead.get(key);
    this.#justRead.delete(key);
    if (kind === "get") return this.#get(target, justRead);
    if (kind !== "put" && kind !== "delete") return this.#change(target, item as ChangeFields);
    checkWrite(view, kind, item);
    if (kind === "delete") return this.#write(target, item, null);
    const needsDigest = (item.idempotencyKey ?? null) !== null || hasWriteId(view, item);
    const { value = [] } = item;
    const bytesMax = needsDigest
      ? retriedBytesMaxOf(view, isBytes(value) ? value.length : 0)
      : valueBytesMaxOf(view);
    const intake = running.hold(new ValueIntake(this.#parts, target, bytesMax, needsDigest));
    const received = isBytes(value) ? intake.whole(value) : this.#receive(intake, value);
    return this.#write(target, item, received);
  }

  async #get(target: KeyTarget, justRead: GetFound | undefined): Promise<Result> {
    if (this.#responseBytes >= this.#responseBytesMax)
      throw responseTooLarge(this.#responseBytesMax);
    const request = keyRequest(
      target,
      this.#batch.reads,
      this.#timeLeftMs(),
      this.#isBulk,
      this.#operations,
    );
    const found = justRead ?? (await this.#parts.store.get(request));
    this.#reads++;
    if (found.status === "ok" && found.chosen.length > 0) this.#charge(found);
    return this.#finish(readOutcome(this.#parts, target, this.#session, found));
  }

  /** Counts a result against the size limit of the response. After the first overflow, later gets are refused too. */
  #charge(found: GetFound): void {
    let bytes = RESULT_OVERHEAD_BYTES + 40 * (found.record?.context.length ?? 0);
    for (const sibling of found.chosen) {
      bytes += this.#batch.source.valueCost(sibling.valueBytes) + 2 * sibling.metadata.length;
    }
    this.#responseBytes += bytes;
    if (this.#responseBytes > this.#responseBytesMax)
      throw responseTooLarge(this.#responseBytesMax);
  }

  async #receive(intake: ValueIntake, pieces: Iterable<Uint8Array>): Promise<ReceivedValue> {
    this.#timeLeftMs();
    const start: Uint8Array[] = [];
    intake.begin({ add: (bytes) => void start.push(bytes), take: () => concatBytes(...start) });
    for (const piece of pieces) {
      await intake.add(piece);
      while (this.#timeSlice.shouldPause) await this.#timeSlice.pause();
    }
    return await intake.end();
  }

  /** `value` is null for a delete. */
  async #write(
    target: KeyTarget,
    fields: ValueFields,
    value: ReceivedValue | Promise<ReceivedValue> | null,
  ): Promise<Result> {
    const received = value instanceof Promise ? await value : value;
    const parts = this.#parts;
    const head = keyRequest(target, this.#batch.writes, this.#timeLeftMs(), this.#isBulk);
    const { context, ifMatch, ifNoneMatch } = conditionsOf(parts, target, fields);
    const content =
      received === null
        ? tombstone(parts.env, fields)
        : new PutDraft(parts, target, context, fields).complete(received);
    const plain: PutRequest = Object.assign(head, { context, ifMatch, ifNoneMatch, content });
    const listed = received === null ? (fields.listed ?? null) : null;
    if (listed !== null)
      Object.assign(plain, { listed: parts.sealer.readContext(target.key, listed) });
    const request =
      target.entry.kind === "atomic" ? atomicPut(parts, target, plain, fields) : plain;
    refuseIfLate(request, this.#batch.source);
    const quota = received === null ? null : checkQuota(parts, target);
    const done = await (target.deferred === null
      ? (quota ?? parts.store).put(request)
      : receiptOr(target.deferred, request, (one) => parts.store.put(one)));
    this.#noteUnsettled(target, done);
    return this.#finish(writeOutcome(parts, target, this.#session, request, done));
  }

  async #change(target: KeyTarget, fields: ChangeFields): Promise<Result> {
    const parts = this.#parts;
    const { permit, source, writes } = this.#batch;
    demandChanges(target);
    const head = keyRequest(target, writes, this.#timeLeftMs(), this.#isBulk);
    const request = changeRequest(parts, permit, target, head, fields);
    // A value that was taken must be delivered, even beyond the limit. So a take is refused before it starts, or never.
    // It is a write, and so a sender's lower limit does not apply to it.
    if (fields.kind === "take" && this.#responseBytes >= BATCH_BYTES_MAX)
      throw responseTooLarge(BATCH_BYTES_MAX);
    refuseIfLate(request, source);
    const { done, found } = await sendChange(parts, target, request, fields);
    if (found !== undefined) this.#justRead.set(target.key.text, found);
    if (done.status === "taken") {
      this.#responseBytes +=
        RESULT_OVERHEAD_BYTES + source.valueCost(done.value.length) + 2 * done.metadata.length;
    }
    this.#noteUnsettled(target, done);
    return this.#finish(changeOutcome(parts, target, this.#session, request, done));
  }

  #noteUnsettled({ key }: KeyTarget, done: PutOutcome | ChangeOutcome): void {
    if (done.status === "quorum-not-reached" && done.indeterminate) {
      this.#unsettledKeys.add(key.text);
    }
  }

  /** @throws Refusal, so that the entry counts the item as refused. */
  #finish(outcome: ItemOutcome): Result {
    if (outcome.kind === "refused") throw outcome;
    const result = this.#batch.source.render(outcome);
    if ("session" in outcome) this.#session = outcome.session;
    return result;
  }

  /** @throws Refusal when no time is left. */
  #timeLeftMs(): number {
    const leftMs = this.#batch.deadlineMs - this.#parts.env.clock.monotonicMs();
    if (leftMs <= 0) throw notStarted();
    return this.#batch.source.mayEndLate ? Math.max(leftMs, this.#parts.requestTimeoutMs) : leftMs;
  }
}

function notStarted(): Refusal {
  return overloaded(
    "The batch timed out before this operation started. Nothing was done; send it again in a smaller batch",
  );
}

function notAfterUnsettled(): Refusal {
  return overloaded(
    "An earlier write of this key in the batch has an unknown outcome, so this operation was not started. Nothing was done",
  );
}

function responseTooLarge(bytesMax: number): Refusal {
  return new Refusal(
    "payload_too_large",
    `The response to the batch would be larger than ${counted(bytesMax, "byte")}: get this key in another request`,
    { bytesMax },
  );
}
