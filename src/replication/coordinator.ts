/** The entry point of replication. This node coordinates each client request, or forwards it to an owner. */

import type { Key } from "../core/base/key.ts";
import { COORDINATED_MAX } from "../core/base/limits.ts";
import type { NamespaceEntry } from "../core/layout/layout.ts";
import type { Sibling } from "../core/records/version.ts";
import type { ByteStream } from "../env/byte-stream.ts";
import type { RowUse } from "../env/disk.ts";
import { within } from "../env/worker.ts";
import { AtomicKeys } from "./atomic/atomic-keys.ts";
import { type LoadOutcome, loadEntries } from "./backup/load-entries.ts";
import { SingleRequests } from "./bulk/single-requests.ts";
import { SliceScheduler } from "./bulk/slice-scheduler.ts";
import { addToCounter, counterReader, deleteCounter } from "./counters/counter-requests.ts";
import { explainKey } from "./get/explain.ts";
import { isMissedQuorum, withGaps, withOutdated } from "./get/gap-failure.ts";
import { readHere } from "./get/read-here.ts";
import { listKeys } from "./list/list.ts";
import { READ_AHEAD_SHARE } from "./messages/travel-time.ts";
import { ConditionalForwards } from "./put/conditional-forwards.ts";
import { delegatePut } from "./put/delegate.ts";
import { withEvictedWrites } from "./put/evicted-condition.ts";
import { forwardPut } from "./put/forward.ts";
import type { Replication } from "./replica/context.ts";
import { isConditional } from "./replica/precondition.ts";
import type { ReplicatedStore } from "./replica/replicated-store.ts";
import type {
  BulkWork,
  ChangeOutcome,
  ChangeRequest,
  Explanation,
  Failure,
  GetOutcome,
  GetRequest,
  ListOutcome,
  ListRequest,
  PutOutcome,
  PutRequest,
  UploadWriter,
  ValueReader,
} from "./replica/requests.ts";
import type {
  GetTogetherOutcome,
  GetTogetherRequest,
  TransactOutcome,
  TransactRequest,
} from "./replica/transaction-requests.ts";
import { bulkPath, cachedPath, type RequestPath, singlePath } from "./request-path.ts";
import { otherHomeMember } from "./routing/home-member.ts";
import { stillOwns } from "./routing/still-owns.ts";
import { Transactions } from "./transactions/transactions.ts";
import { OwnersReader } from "./values/owners-reader.ts";
import { beginUpload } from "./values/pushing-writer.ts";

type Timed = Pick<GetRequest, "namespace" | "timeoutMs">;

export class Coordinator implements ReplicatedStore {
  readonly #r: Replication;
  readonly #single: RequestPath;
  readonly #cached: RequestPath;
  readonly #bulk: RequestPath;
  readonly #slices: SliceScheduler;
  readonly #conditionals: ConditionalForwards;
  readonly singles: SingleRequests;
  readonly atomic: AtomicKeys;
  readonly transactions: Transactions;
  #running = 0;

  constructor(r: Replication) {
    this.#r = r;
    this.#conditionals = new ConditionalForwards(r.env.clock, r.self);
    this.singles = new SingleRequests(r);
    this.#single = singlePath(r);
    this.#cached = cachedPath(r);
    this.#bulk = bulkPath(r, this.singles);
    this.atomic = new AtomicKeys(r, this.#bulk.r);
    this.transactions = new Transactions(r, this.atomic);
    this.#slices = new SliceScheduler(r.env.clock, {
      mustYield: () => this.singles.areServed,
      distanceMs: () => this.farthestMs(),
    });
  }

  inSlices(work: BulkWork): Promise<void> {
    return this.#slices.run(work);
  }

  noteSingleRequest(): void {
    this.singles.note();
  }

  /** The round trip to the farthest member, without queueing. */
  farthestMs(): number {
    const members = this.#r.membership.layout()?.document.members ?? [];
    return members.reduce(
      (mostMs, { id }) => Math.max(mostMs, this.#r.peerTimes.distanceMs(id)),
      0,
    );
  }

  #pathOf({ isBulk, isCached }: GetRequest): RequestPath {
    if (isBulk === true) return this.#bulk;
    return isCached === true ? this.#cached : this.#single;
  }

  get(request: GetRequest, isFetched = false): GetOutcome | Promise<GetOutcome> {
    if (this.#running >= COORDINATED_MAX) return { status: "overloaded" };
    if (!isFetched && this.#r.store.readAhead.isActive)
      return this.#afterReadAhead(request, "read", (rest) => this.get(rest, true));
    this.#r.counters.gets++;
    if (request.namespace.kind === "atomic")
      return this.#onAtomic(request, (one) => this.atomic.get(one));
    if (request.namespace.kind === "counters") return this.#quorumGet(request);
    return readHere(this.#r, request) ?? this.#quorumGet(request);
  }

  async #quorumGet(request: GetRequest): Promise<GetOutcome> {
    this.#running++;
    try {
      const startMs = this.#r.env.clock.monotonicMs();
      const path = this.#pathOf(request);
      const gets = request.namespace.kind === "counters" ? counterReader(path) : path.gets;
      const outcome = await gets.get(request);
      if (outcome.status === "quorum-not-reached") return withGaps(this.#r, outcome, request);
      if (outcome.status !== "namespace-not-found") return outcome;
      return await this.#afterRefresh(request, startMs, (rest) => gets.get(rest));
    } finally {
      this.#running--;
    }
  }

  async put(request: PutRequest, isFetched = false): Promise<PutOutcome> {
    if (this.#running >= COORDINATED_MAX) return { status: "overloaded" };
    if (!isFetched && this.#r.store.readAhead.isActive)
      return this.#afterReadAhead(request, "write", (rest) => this.put(rest, true));
    this.#r.counters.puts++;
    if (request.namespace.kind === "atomic")
      return this.#onAtomic(request, (one) => this.atomic.put(one));
    this.#running++;
    try {
      const startMs = this.#r.env.clock.monotonicMs();
      const outcome = await this.#put(request);
      if (outcome.status === "quorum-not-reached") return withOutdated(this.#r, outcome, request);
      // Nothing was stored: the shard moved away from the coordinator while it checked the put's condition.
      if (outcome.status === "not-formed" && this.#takesWrites()) {
        const timeoutMs = request.timeoutMs - (this.#r.env.clock.monotonicMs() - startMs);
        return timeoutMs > 0 ? await this.#put({ ...request, timeoutMs }) : outcome;
      }
      if (outcome.status !== "namespace-not-found") return outcome;
      // Nothing was stored. The namespace may have been created on another node a moment ago.
      return await this.#afterRefresh(request, startMs, (rest) => this.#put(rest));
    } finally {
      this.#running--;
    }
  }

  async change(request: ChangeRequest): Promise<ChangeOutcome> {
    if (this.#running >= COORDINATED_MAX) return { status: "overloaded" };
    if (request.namespace.kind === "counters") return addToCounter(request, (put) => this.put(put));
    if (request.namespace.kind !== "atomic") return { status: "namespace-not-found" };
    this.#r.counters.puts++;
    const change = (rest: ChangeRequest) => this.#onAtomic(rest, (one) => this.atomic.change(one));
    if (!this.#r.store.readAhead.isActive) return await change(request);
    return await this.#afterReadAhead(request, "write", change);
  }

  async transact(request: TransactRequest): Promise<TransactOutcome> {
    if (this.#running >= COORDINATED_MAX) return { status: "overloaded" };
    this.#r.counters.puts++;
    const keys = request.operations.map(({ key }) => key);
    return await this.#onKeys(request, keys, "write", (rest) => this.transactions.transact(rest));
  }

  async getTogether(request: GetTogetherRequest): Promise<GetTogetherOutcome> {
    if (this.#running >= COORDINATED_MAX) return { status: "overloaded" };
    this.#r.counters.gets++;
    const { keys } = request;
    return await this.#onKeys(request, keys, "read", (rest) => this.transactions.getTogether(rest));
  }

  /** Runs a request for several atomic keys, once this node's rows of them are in memory. */
  #onKeys<Request extends Timed, Done extends { readonly status: string }>(
    request: Request,
    keys: readonly Key[],
    use: RowUse,
    run: (request: Request) => Promise<Done | Failure>,
  ): Done | Failure | Promise<Done | Failure> {
    const start = (rest: Request) => this.#onAtomic(rest, run);
    const cold = this.#r.store.readAhead.isActive ? keys.filter((key) => this.#isCold(key)) : [];
    return cold.length === 0 ? start(request) : this.#afterFetching(cold, request, use, start);
  }

  #isCold(key: Key): boolean {
    const { readAhead } = this.#r.store;
    return readAhead.isFetching(key) || (readAhead.isCold(key) && stillOwns(this.#r, key));
  }

  /** Starts the request once this node's row is in memory, with the time that is left. */
  #afterReadAhead<Request extends GetRequest, Done>(
    request: Request,
    use: RowUse,
    start: (request: Request) => Done | Promise<Done>,
  ): Done | Failure | Promise<Done | Failure> {
    const { key } = request;
    if (this.#isCold(key)) return this.#afterFetching([key], request, use, start);
    return start(this.#r.store.readAhead.isCold(key) ? request : { ...request, isCached: true });
  }

  #afterFetching<Request extends Timed, Done>(
    keys: readonly Key[],
    request: Request,
    use: RowUse,
    start: (request: Request) => Done | Promise<Done>,
  ): Done | Failure | Promise<Done | Failure> {
    const { env } = this.#r;
    const { readAhead } = this.#r.store;
    const deadlineMs = env.clock.monotonicMs() + request.timeoutMs;
    this.#running++;
    const wait = { queue: "clients", maxMs: request.timeoutMs * READ_AHEAD_SHARE } as const;
    return readAhead.before<Done | Failure>(keys, use, wait, (late) => {
      this.#running--;
      if (late !== null) return { status: "overloaded" };
      const timeoutMs = deadlineMs - env.clock.monotonicMs();
      // After the deadline the client may write again, and this request would hide that write.
      return timeoutMs > 0 ? start({ ...request, timeoutMs }) : { status: "overloaded" };
    });
  }

  async #onAtomic<Request extends Timed, Done extends { readonly status: string }>(
    request: Request,
    run: (request: Request) => Promise<Done | Failure>,
  ): Promise<Done | Failure> {
    this.#running++;
    try {
      const startMs = this.#r.env.clock.monotonicMs();
      const outcome = await run(request);
      if (isMissedQuorum(outcome)) return withGaps(this.#r, outcome, request);
      if (outcome.status !== "namespace-not-found") return outcome;
      return await this.#afterRefresh(request, startMs, run);
    } finally {
      this.#running--;
    }
  }

  /**
   * Fetches the newest layout, and retries under it in the time that is left. If the namespace was deleted and
   * recreated, the request's context and session belong to the old one, so only the client can start over.
   */
  async #afterRefresh<Request extends Timed, Done>(
    request: Request,
    startMs: number,
    retry: (request: Request) => Done | Promise<Done>,
  ): Promise<Done | Failure> {
    const { env, membership, refreshLayout } = this.#r;
    const leftMs = (): number => startMs + request.timeoutMs - env.clock.monotonicMs();
    await within(env.clock, leftMs(), refreshLayout());
    const named = membership.layout()?.namespaceByName(request.namespace.name);
    if (named !== undefined && named.id !== request.namespace.id)
      return { status: "namespace-renewed" };
    const timeoutMs = leftMs();
    // Nothing was stored, and it is unknown whether the namespace exists.
    return timeoutMs > 0 ? await retry({ ...request, timeoutMs }) : { status: "overloaded" };
  }

  #takesWrites(): boolean {
    const { membership } = this.#r;
    return membership.layout()?.document.formed === true && !membership.refusesWrites();
  }

  #put(request: PutRequest): Promise<PutOutcome> | PutOutcome {
    if (request.namespace.kind === "counters" && request.addBy === undefined) {
      return deleteCounter(this.#pathOf(request), request);
    }
    const { r, putPath, reader } = this.#pathOf(request);
    const plan = putPath.plan(request);
    if ("status" in plan) return plan;
    const { reads } = plan.route.owners;
    // Owners share a machine until its labels have taken effect. Then only the home member acts as one.
    const isOwner = reads.includes(this.#r.self) && otherHomeMember(r, plan.route) === null;
    if (isOwner) {
      const isUnsure = this.#r.clockIsOff() || !this.#r.may.coordinate;
      if (!isUnsure || reads.length === 1) return putPath.coordinate(request, false, plan);
    }
    if (request.session?.evicted !== undefined && isConditional(request)) {
      const prepared = withEvictedWrites(r, reader, plan, request, request.session);
      return prepared.then((put) => ("status" in put ? put : this.#put(put)));
    }
    if (isOwner) return delegatePut({ r, putPath }, request, plan, this.#conditionals);
    this.#r.counters.forwards++;
    return forwardPut(r, request, plan, this.#conditionals, (put) => putPath.coordinate(put, true));
  }

  /** Runs a forwarded put, which is never forwarded again. REQUIRES: see PutPath.coordinate. */
  coordinateForwarded(request: PutRequest, asFallback: boolean): Promise<PutOutcome> {
    this.#r.counters.puts++;
    return this.#pathOf(request).putPath.coordinate(request, asFallback);
  }

  /** Runs a put that another member of this machine has forwarded, as if its client had sent it here. */
  async putAsHomeMember(request: PutRequest): Promise<PutOutcome> {
    const outcome = await this.put(request);
    // A forward cannot carry this outcome. The sender finds it again when it refreshes its layout.
    return outcome.status === "namespace-renewed" ? { status: "namespace-not-found" } : outcome;
  }

  async list(request: ListRequest): Promise<ListOutcome> {
    if (this.#running >= COORDINATED_MAX) return { status: "overloaded" };
    this.#running++;
    this.#r.counters.lists++;
    try {
      const reader = this.#readerOf(request.namespace);
      const list = (asked: ListRequest) => listKeys(this.#r, asked, (get) => reader.get(get));
      const startMs = this.#r.env.clock.monotonicMs();
      const outcome = await list(request);
      if (outcome.status === "quorum-not-reached") return withGaps(this.#r, outcome, request);
      if (outcome.status !== "namespace-not-found") return outcome;
      return await this.#afterRefresh(request, startMs, list);
    } finally {
      this.#running--;
    }
  }

  #readerOf({ kind }: NamespaceEntry): { get(request: GetRequest): Promise<GetOutcome> } {
    if (kind === "counters") return counterReader(this.#single);
    return kind === "atomic" ? this.atomic : this.#single.reader;
  }

  /** Loads the entries of a cluster backup. @throws as `loadEntries` */
  load(restoreId: string, stream: ByteStream): Promise<LoadOutcome> {
    return loadEntries({ ...this.#bulk, atomic: this.atomic }, this.#slices, restoreId, stream);
  }

  beginValue(key: Key): UploadWriter {
    return beginUpload(this.#r, key);
  }

  openValue(
    key: Key,
    _namespace: NamespaceEntry,
    sibling: Sibling,
    pieceTimeoutMs: number,
  ): ValueReader {
    return new OwnersReader(this.#r, key, sibling, pieceTimeoutMs);
  }

  explain(key: Key, timeoutMs: number): Promise<Explanation> {
    return explainKey(this.#r, key, timeoutMs);
  }

  /** Resolves when the running read repairs have finished. */
  async idle(): Promise<void> {
    await this.#single.reader.idle();
    await this.#cached.reader.idle();
    await this.#bulk.reader.idle();
  }
}
