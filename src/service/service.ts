/**
 * The operations behind every client interface. Permissions, limits and defaults are applied here; an interface only
 * parses requests and renders outcomes (docs/decisions/0046-service-layer.md).
 */
import type { Permit } from "../core/access/permit.ts";
import { LARGE_VALUE_BYTES } from "../core/base/limits.ts";
import { bytesOfValue, largeValueOf } from "../core/records/large-value.ts";
import type { Sibling } from "../core/records/version.ts";
import type {
  Explanation,
  GetRequest,
  PutContent,
  ValueReader,
} from "../replication/replica/requests.ts";
import { type BatchDone, type BatchInput, runBatch } from "./batch.ts";
import { changeRequest, demandChanges } from "./changes.ts";
import { contextAfter } from "./contexts.ts";
import type { ServiceDeps, ServiceParts } from "./deps.ts";
import type {
  ChangeInput,
  DeleteInput,
  KeyInput,
  ListInput,
  PutInput,
  WatchInput,
} from "./inputs.ts";
import { atomicPut, checkWrite, hasWriteId, valueBytesMaxOf } from "./kinds.ts";
import { refuseIfLate } from "./late-writes.ts";
import { listPage, type Page } from "./list.ts";
import { OperationMetrics } from "./metrics.ts";
import {
  type Changed,
  type ChangedOutcome,
  changeOutcome,
  type Read,
  type ReadOutcome,
  readOutcome,
  type WriteOutcome,
  type Written,
  writeOutcome,
} from "./outcomes.ts";
import { neededFor, notFormed, type Refusal, refusalOf } from "./refusal.ts";
import { ResentAdds } from "./resent-adds.ts";
import { Sealer } from "./sealer.ts";
import { type AgedOutcome, StaleCache } from "./stale-cache.ts";
import {
  findNamespace,
  type KeyTarget,
  keyRequest,
  locateKey,
  type NamespaceView,
  staleSecondsOf,
  termsOf,
} from "./targets.ts";
import { ValueIntake } from "./value-intake.ts";
import { prepareWatch, type Watch } from "./watch.ts";
import { contextOf, PutDraft, timeoutForBytesMs, tombstone } from "./writes.ts";

/** A stored value: bytes in memory, or a reader for a large one. */
export type ValueSource = Uint8Array | ValueReader;

/** Operations return refusals. They throw only for a bug, or an error of the interface's own input. */
export class Service {
  readonly #parts: ServiceParts;
  /** Seals the sessions of outcomes, for interfaces that pass them to clients. */
  readonly sealer: Pick<Sealer, "ofSession">;
  readonly metrics: OperationMetrics;
  /** An interface that writes keys without the service, as a restore does, must clear it. */
  readonly staleCache: Pick<StaleCache, "clear" | "collect">;

  constructor(deps: ServiceDeps) {
    const sealer = new Sealer(deps.env, deps.keyring, deps.confirmedWallMs);
    const staleCache = new StaleCache(deps);
    this.#parts = { ...deps, sealer, staleCache, resentAdds: new ResentAdds(deps.store) };
    this.sealer = sealer;
    this.staleCache = staleCache;
    this.metrics = new OperationMetrics(deps.env.clock);
  }

  /** Returns a promise only if it must wait, because a promise costs as much as the rest of a local get. */
  get(permit: Permit, input: KeyInput): ReadOutcome | Promise<ReadOutcome> {
    try {
      const located = locateKey(this.#parts, permit, "read", input);
      this.#parts.store.noteSingleRequest();
      if (!(located instanceof Promise)) return this.#read(located, input);
      return located.then((target) => this.#read(target, input)).catch(refused);
    } catch (error) {
      return refused(error);
    }
  }

  #read(target: KeyTarget, input: KeyInput): ReadOutcome | Promise<ReadOutcome> {
    const parts = this.#parts;
    const { options } = input;
    const terms = termsOf(options, target, "r");
    const request = keyRequest(target, terms, parts.requestTimeoutMs);
    const staleSeconds = staleSecondsOf(options);
    // A session may have seen more than the cache, through another node.
    if (staleSeconds !== null && target.session === null) {
      return this.#readStale(target, request, staleSeconds);
    }
    const found = parts.store.get(request);
    if (!(found instanceof Promise)) return readOutcome(parts, target, target.session, found);
    return found.then((late) => readOutcome(parts, target, target.session, late), refused);
  }

  #readStale(
    target: KeyTarget,
    request: GetRequest,
    seconds: number,
  ): ReadOutcome | Promise<ReadOutcome> {
    const outcomeOf = ({ found, ageMs }: AgedOutcome): ReadOutcome => {
      const outcome = readOutcome(this.#parts, target, null, found);
      return outcome.kind === "read" ? { ...outcome, stale: { seconds, ageMs } } : outcome;
    };
    const aged = this.#parts.staleCache.get(request, seconds * 1000);
    return aged instanceof Promise ? aged.then(outcomeOf, refused) : outcomeOf(aged);
  }

  /** Everything that can be refused without the value is refused before `input.receive` is called. */
  put(permit: Permit, input: PutInput): Promise<WriteOutcome> {
    return this.#write(permit, input, input);
  }

  delete(permit: Permit, input: DeleteInput): Promise<WriteOutcome> {
    return this.#write(permit, input, null);
  }

  /** `put` is null for a delete. This is one async function, because each further one would cost microtasks. */
  async #write(permit: Permit, input: DeleteInput, put: PutInput | null): Promise<WriteOutcome> {
    const parts = this.#parts;
    let intake: ValueIntake | null = null;
    try {
      const located = locateKey(parts, permit, "write", input);
      parts.store.noteSingleRequest();
      const target = located instanceof Promise ? await located : located;
      const terms = termsOf(input.options, target, "w");
      checkWrite(target, put === null ? "delete" : "put", input);
      const context = contextOf(parts, target, input);
      const { ifMatch = null, ifNoneMatch = null } = input;
      let timeoutMs = parts.requestTimeoutMs;
      let content: PutContent;
      if (put === null) content = tombstone(parts.env, input);
      else {
        const draft = new PutDraft(parts, target, context, put);
        draft.checkExpiry();
        // Otherwise a large value would be written to disk first, and refused afterwards.
        const isLarge = (put.announcedBytes ?? 0) > LARGE_VALUE_BYTES;
        if (isLarge && parts.membership.refusesWrites()) throw notFormed();
        const needsDigest = draft.idempotencyKey !== "" || hasWriteId(target, put);
        intake = new ValueIntake(parts, target.key, valueBytesMaxOf(target), needsDigest);
        content = draft.complete(await put.receive(intake));
        const { value } = content;
        if (!(value instanceof Uint8Array))
          timeoutMs = timeoutForBytesMs(timeoutMs, value.valueBytes);
      }
      const head = keyRequest(target, terms, timeoutMs);
      const plain = { ...head, context, ifMatch, ifNoneMatch, content };
      const request =
        target.entry.kind === "atomic" ? atomicPut(parts.env, target, plain, input) : plain;
      refuseIfLate(request, input);
      return writeOutcome(parts, target, target.session, request, await parts.store.put(request));
    } catch (error) {
      return refused(error);
    } finally {
      intake?.close();
    }
  }

  /** An add, a touch or a take. Add and take need the right to read as well. */
  async change(permit: Permit, input: ChangeInput): Promise<ChangedOutcome> {
    const parts = this.#parts;
    try {
      const located = locateKey(parts, permit, "write", input);
      parts.store.noteSingleRequest();
      const target = located instanceof Promise ? await located : located;
      demandChanges(target);
      const head = keyRequest(target, termsOf(input.options, target, "w"), parts.requestTimeoutMs);
      const request = changeRequest(parts, permit, target, head, input);
      const finished = input.finish?.();
      if (finished !== undefined) await finished;
      refuseIfLate(request, input);
      const done = await parts.resentAdds.change(request, input);
      return changeOutcome(parts, target, target.session, request, done);
    } catch (error) {
      return neededFor(refused(error), input.named ?? null);
    }
  }

  /** The sealed causal context for the client's next write of the key; null if there is none. */
  contextAfter(outcome: Read | Written | Changed): string | null {
    return contextAfter(this.#parts.sealer, outcome);
  }

  list(permit: Permit, input: ListInput): Promise<Page | Refusal> {
    return listPage(this.#parts, permit, input).catch(refused);
  }

  watch(permit: Permit, input: WatchInput): Promise<Watch | Refusal> {
    return prepareWatch(this.#parts, permit, input).catch(refused);
  }

  batch<Result>(permit: Permit, input: BatchInput<Result>): Promise<BatchDone<Result> | Refusal> {
    return runBatch(this.#parts, permit, input).catch((error) =>
      neededFor(refused(error), "batch"),
    );
  }

  /** REQUIRES: the read returned the sibling in this turn of the event loop. The caller must close a reader. */
  openValue({ target }: Read, sibling: Sibling): ValueSource {
    if (largeValueOf(sibling) === null) return bytesOfValue(sibling);
    const { store, requestTimeoutMs } = this.#parts;
    return store.openValue(target.key, target.entry, sibling, requestTimeoutMs);
  }

  /** What each owner holds of a key, for operators. @throws Refusal */
  async explain(permit: Permit, { namespace, key }: KeyInput): Promise<Explanation> {
    const target = await locateKey(this.#parts, permit, "read", { namespace, key });
    return await this.#parts.store.explain(target.key, this.#parts.requestTimeoutMs);
  }

  /** For administration: checks no permit. @throws Refusal */
  findNamespace(name: string): Promise<NamespaceView> {
    return findNamespace(this.#parts, name);
  }
}

function refused(error: unknown): Refusal {
  const refusal = refusalOf(error);
  if (refusal === null) throw error;
  return refusal;
}
