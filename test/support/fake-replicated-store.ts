/**
 * A ReplicatedStore over one map, with core's own algebra: one node that is coordinator and only replica. Tests of http
 * see real records, siblings and contexts without a cluster, and can order any failure for the next call.
 */

import { compareBytes, utf8Encode } from "../../src/core/base/bytes.ts";
import type { Hasher } from "../../src/core/base/hasher.ts";
import type { Key } from "../../src/core/base/key.ts";
import { resolve } from "../../src/core/records/conflict.ts";
import { largeValueOf } from "../../src/core/records/large-value.ts";
import {
  EMPTY_RECORD,
  mergeRecords,
  newestStamp,
  putSibling,
} from "../../src/core/records/record.ts";
import { reaches } from "../../src/core/records/session.ts";
import type { CausalRecord, Sibling } from "../../src/core/records/version.ts";
import {
  firstAttempt,
  preconditionHolds,
  presentEtag,
} from "../../src/replication/replica/precondition.ts";
import { valueFields } from "../../src/replication/replica/replica.ts";
import type { ReplicatedStore } from "../../src/replication/replica/replicated-store.ts";
import type {
  BulkWork,
  CountOutcome,
  CountRequest,
  Explanation,
  Failure,
  GetFound,
  GetOutcome,
  GetRequest,
  ListedKey,
  ListOutcome,
  ListRequest,
  PutOutcome,
  PutRequest,
  UploadWriter,
  ValueReader,
} from "../../src/replication/replica/requests.ts";
import { actorOf } from "./arbitraries.ts";
import { MemoryValues } from "./memory-values.ts";

/** The value of a put that was not large. */
export function bytesGiven(put: PutRequest | undefined): Uint8Array {
  const value = put?.content.value;
  if (value instanceof Uint8Array) return value;
  throw new Error("no put, or one of a large value");
}

const ACKS = { primary: 2, fallback: 1, of: 3 };

export class FakeReplicatedStore implements ReplicatedStore {
  readonly #hasher: Hasher;
  readonly #nowMs: () => number;
  readonly #records = new Map<string, { readonly key: Key; readonly record: CausalRecord }>();
  #counter = 0;
  /** Outcomes that the next calls return instead of their real ones, one each. */
  readonly failures: Failure[] = [];
  readonly gets: GetRequest[] = [];
  readonly puts: PutRequest[] = [];
  readonly lists: ListRequest[] = [];
  /** Thrown by the next call: a bug. */
  bug: Error | null = null;

  readonly values: MemoryValues;

  constructor(hasher: Hasher, nowMs: () => number) {
    this.values = new MemoryValues(hasher);
    this.#hasher = hasher;
    this.#nowMs = nowMs;
  }

  async inSlices(work: BulkWork): Promise<void> {
    for (let index = 0; index < work.count; index++) await work.start(index);
  }

  noteSingleRequest(): void {
    // There are no slices here.
  }

  recordOf(key: Key): CausalRecord | undefined {
    return this.#records.get(key.id)?.record;
  }

  /** Returns a function that restores the present records and forgets all calls. */
  checkpoint(): () => void {
    const records = [...this.#records];
    const counter = this.#counter;
    return () => {
      this.#records.clear();
      for (const [id, held] of records) this.#records.set(id, held);
      this.#counter = counter;
      for (const calls of [this.gets, this.puts, this.lists]) calls.length = 0;
    };
  }

  /** Merges a record as if it came from another coordinator, to create siblings. */
  merge(key: Key, record: CausalRecord): void {
    const held = this.#records.get(key.id);
    const merged = held === undefined ? record : mergeRecords(held.record, record);
    this.#records.set(key.id, { key, record: merged });
  }

  get(request: GetRequest): Promise<GetOutcome> {
    this.gets.push(request);
    return this.#respond(() => {
      const found = this.#read(request);
      const minimum = request.session?.minimum ?? null;
      if (minimum === null || reaches(found.record, minimum, this.#nowMs())) return found;
      return { status: "session-not-reached", acks: ACKS } as const;
    });
  }

  change(): Promise<Failure> {
    return Promise.resolve({ status: "namespace-not-found" });
  }

  transact(): Promise<Failure> {
    return this.#respond(() => ({ status: "namespace-not-found" }) as const);
  }

  getTogether(): Promise<Failure> {
    return this.transact();
  }

  put(request: PutRequest): Promise<PutOutcome> {
    this.puts.push(request);
    return this.#respond(() => this.#write(request));
  }

  list(request: ListRequest): Promise<ListOutcome> {
    this.lists.push(request);
    return this.#respond(() => this.#page(request));
  }

  count(request: CountRequest): Promise<CountOutcome> {
    return this.list({ ...request, reverse: false, limit: 1000 }).then((page) =>
      page.status === "ok"
        ? { status: "ok", count: page.keys.length, lastKey: page.lastKey }
        : page,
    );
  }

  beginValue(): UploadWriter {
    return { ...this.values.begin(), deliver: () => Promise.resolve() };
  }

  openValue(_key: Key, _namespace: unknown, sibling: Sibling): ValueReader {
    const value = largeValueOf(sibling);
    if (value === null) throw new Error("this value is no large one");
    return {
      read: (at, length) => this.values.read(value, at, length),
      close: this.values.hold(value),
    };
  }

  explain(): Promise<Explanation> {
    const owner = { id: "a", region: "eu", state: "up" as const, siblings: [] };
    return Promise.resolve({ partition: 7, owners: [owner], fallbacks: ["b"], hints: [] });
  }

  #respond<T>(act: () => T): Promise<T | Failure> {
    if (this.bug !== null) return Promise.reject(this.bug);
    const failure = this.failures.shift();
    return Promise.resolve(failure ?? act());
  }

  #read(request: Pick<GetRequest, "key" | "conflict">): GetFound {
    const record = this.#records.get(request.key.id)?.record ?? null;
    if (record === null) {
      return {
        status: "ok",
        record,
        chosen: [],
        liveSiblings: 0,
        deletedSiblings: 0,
        acks: ACKS,
      };
    }
    const { chosen, live, deletedOrExpired } = resolve({
      record,
      responses: [record],
      owners: 1,
      policy: request.conflict,
      nowMs: this.#nowMs(),
    });
    return {
      status: "ok",
      record,
      chosen,
      liveSiblings: live,
      deletedSiblings: deletedOrExpired,
      acks: ACKS,
    };
  }

  #write(request: PutRequest): PutOutcome {
    const found = this.#read(request);
    const first = firstAttempt(request.content, found.record);
    if (first !== undefined) return this.#done(request, first);
    if (request.ifMatch !== null || request.ifNoneMatch !== null) {
      const etag = presentEtag(this.#hasher, found);
      if (!preconditionHolds(request, found, etag)) return { status: "precondition-failed", etag };
    }
    const held = found.record;
    const stamp =
      Math.max(
        Math.floor(this.#nowMs() * 1000),
        request.context?.newestStamp ?? 0,
        request.session?.newestStamp ?? 0,
        held === null ? 0 : newestStamp(held),
      ) + 1;
    const sibling: Sibling = {
      dot: { actor: actorOf(1), epoch: 0, counter: ++this.#counter },
      stamp,
      ...request.content,
      ...valueFields(this.#hasher, request.content.value),
      writeQuorum: 1,
      sloppy: request.sloppy,
    };
    const record = putSibling(held, request.context?.entries ?? null, sibling);
    this.#records.set(request.key.id, { key: request.key, record });
    return this.#done(request, sibling);
  }

  #done(request: PutRequest, sibling: Sibling): PutOutcome {
    const after = this.#read(request);
    const { stamp } = sibling;
    const record = after.record ?? EMPTY_RECORD;
    const alone = record.siblings.length === 1;
    return {
      status: "ok",
      dot: sibling.dot,
      stamp,
      context: alone ? { entries: record.context, newestStamp: stamp } : null,
      liveSiblings: after.liveSiblings,
      acks: ACKS,
      etag: presentEtag(this.#hasher, { ...after, chosen: [sibling] }) ?? "",
    };
  }

  #page(request: ListRequest): ListOutcome {
    const inside = [...this.#records.values()]
      .filter(({ key }) => key.namespace === request.namespace.id)
      .filter(({ key }) => compareBytes(key.bytes, request.start) >= 0)
      .filter(({ key }) => request.end === null || compareBytes(key.bytes, request.end) < 0)
      .sort((a, b) => compareBytes(a.key.bytes, b.key.bytes));
    if (request.reverse) inside.reverse();
    const page = inside.slice(0, request.limit);
    const keys: ListedKey[] = [];
    for (const { key } of page) {
      const [chosen] = this.#read({ key, conflict: request.conflict }).chosen;
      if (chosen === undefined) continue;
      keys.push({
        name: key.text,
        expiresAtMs: chosen.expiresAtMs,
        metadata: chosen.metadata,
        valueBytes: chosen.valueBytes,
      });
    }
    const complete = page.length === inside.length;
    const last = page.at(-1)?.key.text ?? "";
    return { status: "ok", keys, complete, lastKey: complete ? null : utf8Encode(last) };
  }
}
