/**
 * Splits a batch by stripe. The member that received the batch applies all of the service's rules, and so keeps its
 * order, its session and its limits. Only the coordination of each operation moves to the key's home member.
 */
import type { NamespaceId } from "../core/base/ids.ts";
import { makeKey } from "../core/base/key.ts";
import { PIECE_BYTES } from "../core/base/limits.ts";
import { keptBytes } from "../core/base/slab.ts";
import { bytesOfValue, largeValueOf } from "../core/records/large-value.ts";
import type { Sibling } from "../core/records/version.ts";
import type { ChannelCall, ChannelError } from "../env/local-channel.ts";
import type { ReplicatedStore } from "../replication/replica/replicated-store.ts";
import type {
  ChangeOutcome,
  ChangeRequest,
  GetOutcome,
  GetRequest,
  PutOutcome,
  PutRequest,
} from "../replication/replica/requests.ts";
import {
  CHANNEL_CALL,
  type ChannelMessage,
  DECLINED,
  decodeMessage,
  encodeMessage,
  isOverdue,
  readSilenceMs,
  WRITE_SILENCE_MS,
} from "./machine-messages.ts";
import type { HomeRouter } from "./machine-router.ts";
import type { ServiceParts } from "./parts.ts";
import { checkQuota } from "./quota.ts";
import { Refusal } from "./refusal.ts";
import { UNKNOWN_OUTCOME, type WriteId } from "./resent-adds.ts";
import type { AgedOutcome } from "./stale-cache.ts";

type Order =
  | { readonly op: "get"; readonly staleMs: number | null }
  | { readonly op: "put" }
  | { readonly op: "change"; readonly writeId: WriteId | null; readonly isOverQuota: boolean };

/** The request has its key as text, its namespace as an id, and the value of a put in the message's body. */
interface OperationHead {
  readonly order: Order;
  readonly request: Omit<GetRequest, "key" | "namespace"> & { key: string; namespace: number };
}

/** A result with more bytes of values is read again by the member that needs it. */
const RESULT_BYTES_MAX = 4 * PIECE_BYTES;
const NO_BYTES = new Uint8Array(0);
const OUT_OF_TIME = { status: "overloaded" } as const;

export class MachineOperations {
  readonly #own: ServiceParts;
  readonly #router: HomeRouter;
  readonly #isReady: () => boolean;
  /** The parts to run a batch with. */
  readonly parts: ServiceParts;

  constructor(own: ServiceParts, router: HomeRouter, isReady: () => boolean) {
    this.#own = own;
    this.#router = router;
    this.#isReady = isReady;
    router.localChannel.handle(CHANNEL_CALL.operation, (bytes, call) => this.#serve(bytes, call));
    this.parts = {
      ...own,
      store: this.#passingStore(own.store),
      resentAdds: { change: (request, fields, quota) => this.#change(request, fields, quota) },
      staleCache: {
        get: (request, staleMs) => this.#getStale(request, staleMs),
        evict: (key) => own.staleCache.evict(key),
      },
    };
  }

  #passingStore(store: ReplicatedStore): ReplicatedStore {
    return {
      get: (request) => this.#get(request),
      put: (request) => this.#put(request),
      change: (request) => store.change(request),
      transact: (request) => store.transact(request),
      getTogether: (request) => store.getTogether(request),
      list: (request) => store.list(request),
      inSlices: (work) => store.inSlices(work),
      noteSingleRequest: () => store.noteSingleRequest(),
      beginValue: (key) => store.beginValue(key),
      openValue: (...value) => store.openValue(...value),
      explain: (key, timeoutMs) => store.explain(key, timeoutMs),
    };
  }

  #get(request: GetRequest): GetOutcome | Promise<GetOutcome> {
    const { store } = this.#own;
    if (this.#router.isHome(request.key)) return store.get(request);
    return this.#pass(request, { op: "get", staleMs: null }, NO_BYTES, {
      read: (message) => readFound(message).found,
      here: (rest) => (rest === null ? OUT_OF_TIME : store.get(rest)),
    });
  }

  #getStale(request: GetRequest, staleMs: number): AgedOutcome | Promise<AgedOutcome> {
    const { staleCache } = this.#own;
    if (this.#router.isHome(request.key)) return staleCache.get(request, staleMs);
    return this.#pass(request, { op: "get", staleMs }, NO_BYTES, {
      read: readFound,
      here: (rest) =>
        rest === null ? { found: OUT_OF_TIME, ageMs: null } : staleCache.get(rest, staleMs),
    });
  }

  /** A large value is already in a file of this member. */
  #put(request: PutRequest): Promise<PutOutcome> {
    const { store } = this.#own;
    const { value } = request.content;
    if (!(value instanceof Uint8Array) || this.#router.isHome(request.key)) {
      return store.put(request);
    }
    const sent = { ...request, content: { ...request.content, value: null } };
    return this.#pass<GetRequest, PutOutcome>(sent, { op: "put" }, value, {
      read: ({ head }) => head as PutOutcome,
      here: (rest) =>
        rest === null ? OUT_OF_TIME : store.put({ ...request, timeoutMs: rest.timeoutMs }),
      unknown: UNKNOWN_OUTCOME,
    });
  }

  #change(
    request: ChangeRequest,
    fields: { readonly writeId?: WriteId | null },
    quota: Pick<ReplicatedStore, "change"> | null = null,
  ): Promise<ChangeOutcome> {
    const { resentAdds } = this.#own;
    if (this.#router.isHome(request.key)) return resentAdds.change(request, fields, quota);
    const writeId = request.namespace.kind === "counters" ? (fields.writeId ?? null) : null;
    const order: Order = { op: "change", writeId, isOverQuota: quota !== null };
    return this.#pass<ChangeRequest, ChangeOutcome>(request, order, NO_BYTES, {
      read: ({ head, body }) => {
        const done = head as ChangeOutcome;
        return done.status === "taken" ? { ...done, value: body } : done;
      },
      here: (rest) => (rest === null ? OUT_OF_TIME : resentAdds.change(rest, fields, quota)),
      unknown: UNKNOWN_OUTCOME,
    });
  }

  /** `here` gets the request with the time that is left, or null if none is. Only a write has `unknown`. */
  async #pass<Request extends GetRequest, Outcome>(
    request: Request,
    order: Order,
    value: Uint8Array,
    then: {
      read(message: ChannelMessage<unknown>): Outcome;
      here(rest: Request | null): Outcome | Promise<Outcome>;
      readonly unknown?: Outcome;
    },
  ): Promise<Outcome> {
    const { clock } = this.#own.env;
    const { localChannel, counts } = this.#router;
    const { key, namespace, timeoutMs } = request;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const head = { order, request: { ...request, key: key.text, namespace: namespace.id } };
    const isRead = then.unknown === undefined;
    let response: Uint8Array = DECLINED;
    try {
      response = await localChannel.call(
        this.#router.homeOf(key),
        CHANNEL_CALL.operation,
        encodeMessage<OperationHead>(head, value),
        isRead ? 0 : timeoutMs,
        { silenceMs: isRead ? readSilenceMs(timeoutMs) : WRITE_SILENCE_MS },
      );
    } catch (error) {
      if (then.unknown !== undefined && (error as ChannelError).sent) {
        counts.lost++;
        return then.unknown;
      }
    }
    if (response.length > 0) {
      counts.operations++;
      return then.read(decodeMessage(response));
    }
    counts.fallbacks++;
    const leftMs = Math.floor(deadlineMs - clock.monotonicMs());
    return await then.here(leftMs > 0 ? { ...request, timeoutMs: leftMs } : null);
  }

  async #serve(bytes: Uint8Array, { ageMs }: ChannelCall): Promise<Uint8Array> {
    const { env, membership, store, staleCache } = this.#own;
    const { head, body } = decodeMessage<OperationHead>(bytes);
    const { order, request: sent } = head;
    const namespace = membership.layout()?.namespaceById(sent.namespace as NamespaceId);
    const timeoutMs = Math.floor(sent.timeoutMs - ageMs);
    const isLate = timeoutMs <= 0 || isOverdue(ageMs, sent.timeoutMs);
    if (namespace === undefined || isLate || !this.#isReady()) return DECLINED;
    const key = makeKey(env.hasher, namespace.id, sent.key);
    const request: GetRequest = { ...sent, key, namespace, timeoutMs };
    if (order.op === "change") return await this.#serveChange(request as ChangeRequest, order);
    if (order.op === "put") {
      const put = request as PutRequest;
      const content = { ...put.content, value: keptBytes.copy(body) };
      return encodeMessage(await store.put({ ...put, content }));
    }
    if (order.staleMs !== null) return encodeFound(await staleCache.get(request, order.staleMs));
    return encodeFound({ found: await store.get(request), ageMs: null });
  }

  async #serveChange(
    request: ChangeRequest,
    order: Extract<Order, { op: "change" }>,
  ): Promise<Uint8Array> {
    const own = this.#own;
    const view = { entry: request.namespace, settings: own.settings.get(request.namespace.id) };
    const quota = order.isOverQuota ? checkQuota(own, view) : null;
    try {
      const done = await own.resentAdds.change(request, order, quota);
      if (done.status !== "taken") return encodeMessage(done);
      return encodeMessage({ ...done, value: null }, done.value);
    } catch (error) {
      // The quota has refused it. The caller's own check gives the refusal again.
      if (error instanceof Refusal) return DECLINED;
      throw error;
    }
  }
}

/** The chosen values follow each other in the body. A large one must be opened where its record was read. */
function encodeFound({ found, ageMs }: AgedOutcome): Uint8Array {
  if (found.status !== "ok") return encodeMessage<AgedOutcome>({ found, ageMs });
  const { record, chosen } = found;
  const bytes = chosen.reduce((sum, { valueBytes }) => sum + valueBytes, 0);
  if (bytes > RESULT_BYTES_MAX || chosen.some((one) => largeValueOf(one) !== null)) return DECLINED;
  const heads = {
    ...found,
    record: record && { context: record.context, siblings: record.siblings.map(withoutValue) },
    chosen: chosen.map(withoutValue),
  };
  return encodeMessage<AgedOutcome>({ found: heads, ageMs }, ...chosen.map(bytesOfValue));
}

function withoutValue(sibling: Sibling): Sibling {
  return { ...sibling, value: null };
}

function readFound({ head, body }: ChannelMessage<unknown>): AgedOutcome {
  const { found, ageMs } = head as AgedOutcome;
  if (found.status !== "ok") return { found, ageMs };
  let at = 0;
  const chosen = found.chosen.map((one): Sibling => {
    at += one.valueBytes;
    return { ...one, value: body.subarray(at - one.valueBytes, at) };
  });
  return { found: { ...found, chosen }, ageMs };
}
