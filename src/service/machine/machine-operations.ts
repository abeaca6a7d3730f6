/**
 * Splits a batch by stripe. The member that received the batch applies all of the service's rules, and so keeps its
 * order, its session and its limits. Only the coordination of each operation moves to the key's home member.
 */
import { isBytes } from "../../core/base/bytes.ts";
import { makeKey } from "../../core/base/key.ts";
import { keptBytes } from "../../core/base/slab.ts";
import type { ChannelCall, ChannelError } from "../../env/local-channel.ts";
import type { ReplicatedStore } from "../../replication/replica/replicated-store.ts";
import type {
  ChangeOutcome,
  ChangeRequest,
  GetOutcome,
  GetRequest,
  PutOutcome,
  PutRequest,
} from "../../replication/replica/requests.ts";
import type { ServiceParts } from "../parts.ts";
import { checkQuota } from "../quota.ts";
import { Refusal } from "../refusal.ts";
import { UNKNOWN_OUTCOME, type WriteId } from "../resent-adds.ts";
import type { AgedOutcome } from "../stale-cache.ts";
import {
  CHANNEL_CALL,
  DECLINED,
  isOverdue,
  readSilenceMs,
  WRITE_SILENCE_MS,
} from "./machine-messages.ts";
import {
  type ChangeOrder,
  decodeChanged,
  decodeFound,
  encodeChanged,
  encodeFound,
  isChange,
  isPut,
  OPERATION,
  type OperationHead,
  PUT_OUTCOME,
  sentRequest,
} from "./machine-operation-codecs.ts";
import type { HomeRouter } from "./machine-router.ts";

const NO_BYTES = new Uint8Array(0);
const OUT_OF_TIME = { status: "overloaded" } as const;

export class MachineOperations {
  readonly #own: ServiceParts;
  readonly #router: HomeRouter;
  readonly #isReady: () => boolean;
  /** The parts to run a batch with. */
  readonly parts: ServiceParts;
  /**
   * For single requests. One whose empty body is chunked stays with its connection, but only the home member knows
   * whether it is a resent add.
   */
  readonly resentAdds: ServiceParts["resentAdds"] = {
    change: (request, fields, quota) => {
      const { localChannel } = this.#router;
      const mayBeResent = request.namespace.kind === "counters" && Boolean(fields.writeId);
      return mayBeResent && localChannel.isReachable(this.#router.homeOf(request.key))
        ? this.#change(request, fields, quota)
        : this.#own.resentAdds.change(request, fields, quota);
    },
  };

  constructor(own: ServiceParts, router: HomeRouter, isReady: () => boolean) {
    this.#own = own;
    this.#router = router;
    this.#isReady = isReady;
    router.localChannel.handle(CHANNEL_CALL.operation, (bytes, call) => this.#serve(bytes, call));
    this.parts = {
      ...own,
      store: this.#relayingStore(own.store),
      resentAdds: { change: (request, fields, quota) => this.#change(request, fields, quota) },
      staleCache: {
        get: (request, staleMs) => this.#getStale(request, staleMs),
        evict: (key) => own.staleCache.evict(key),
      },
    };
  }

  #relayingStore(store: ReplicatedStore): ReplicatedStore {
    return {
      get: (request) => this.#get(request),
      put: (request) => this.#put(request),
      change: (request) => store.change(request),
      transact: (request) => store.transact(request),
      getTogether: (request) => store.getTogether(request),
      list: (request) => store.list(request),
      count: (request) => store.count(request),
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
    const head: OperationHead = {
      order: { op: "get", staleMs: null },
      request: sentRequest(request),
    };
    return this.#relay(request, head, NO_BYTES, {
      read: (response) => decodeFound(response).found,
      here: (rest) => (rest === null ? OUT_OF_TIME : store.get(rest)),
    });
  }

  #getStale(request: GetRequest, staleMs: number): AgedOutcome | Promise<AgedOutcome> {
    const { staleCache } = this.#own;
    if (this.#router.isHome(request.key)) return staleCache.get(request, staleMs);
    const head: OperationHead = { order: { op: "get", staleMs }, request: sentRequest(request) };
    return this.#relay(request, head, NO_BYTES, {
      read: decodeFound,
      here: (rest) =>
        rest === null ? { found: OUT_OF_TIME, ageMs: null } : staleCache.get(rest, staleMs),
    });
  }

  /** A large value is already in a file of this member, from which replication forwards it to the home member. */
  #put(request: PutRequest): Promise<PutOutcome> {
    const { store } = this.#own;
    const { value } = request.content;
    if (!isBytes(value) || this.#router.isHome(request.key)) {
      return store.put(request);
    }
    const sent = { ...sentRequest(request), content: { ...request.content, value: null } };
    const head: OperationHead = { order: { op: "put" }, request: sent };
    return this.#relay<PutRequest, PutOutcome>(request, head, value, {
      read: (response) => PUT_OUTCOME.decode(response).head,
      here: (rest) => (rest === null ? OUT_OF_TIME : store.put(rest)),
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
    const order: ChangeOrder = { op: "change", writeId, isOverQuota: quota !== null };
    const head = { order, request: sentRequest(request) };
    return this.#relay<ChangeRequest, ChangeOutcome>(request, head, NO_BYTES, {
      read: decodeChanged,
      here: (rest) => (rest === null ? OUT_OF_TIME : resentAdds.change(rest, fields, quota)),
      unknown: UNKNOWN_OUTCOME,
    });
  }

  /** `here` gets the request with the time that is left, or null if none is. Only a write has `unknown`. */
  async #relay<Request extends GetRequest, Outcome>(
    request: Request,
    head: OperationHead,
    value: Uint8Array,
    then: {
      read(response: Uint8Array): Outcome;
      here(rest: Request | null): Outcome | Promise<Outcome>;
      readonly unknown?: Outcome;
    },
  ): Promise<Outcome> {
    const { clock } = this.#own.env;
    const { localChannel, counts } = this.#router;
    const { key, timeoutMs } = request;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const isRead = then.unknown === undefined;
    let response: Uint8Array = DECLINED;
    try {
      response = await localChannel.call(
        this.#router.homeOf(key),
        CHANNEL_CALL.operation,
        OPERATION.encode(head, value),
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
      return then.read(response);
    }
    counts.fallbacks++;
    const leftMs = Math.floor(deadlineMs - clock.monotonicMs());
    return await then.here(leftMs > 0 ? { ...request, timeoutMs: leftMs } : null);
  }

  async #serve(bytes: Uint8Array, { ageMs }: ChannelCall): Promise<Uint8Array> {
    const { env, membership, store, staleCache } = this.#own;
    const { head, body } = OPERATION.decode(bytes);
    const sent = head.request;
    const namespace = membership.layout()?.namespaceById(sent.namespace);
    const timeoutMs = Math.floor(sent.timeoutMs - ageMs);
    const isLate = timeoutMs <= 0 || isOverdue(ageMs, sent.timeoutMs);
    if (namespace === undefined || isLate || !this.#isReady()) return DECLINED;
    const key = makeKey(env.hasher, namespace.id, sent.key);
    if (isChange(head)) {
      return await this.#serveChange({ ...head.request, key, namespace, timeoutMs }, head.order);
    }
    if (isPut(head)) {
      const content = { ...head.request.content, value: keptBytes.copy(body) };
      return PUT_OUTCOME.encode(
        await store.put({ ...head.request, key, namespace, timeoutMs, content }),
      );
    }
    const request = { ...head.request, key, namespace, timeoutMs };
    const { staleMs } = head.order;
    if (staleMs !== null) return encodeFound(await staleCache.get(request, staleMs));
    return encodeFound({ found: await store.get(request), ageMs: null });
  }

  async #serveChange(request: ChangeRequest, order: ChangeOrder): Promise<Uint8Array> {
    const own = this.#own;
    const view = { entry: request.namespace, settings: own.settings.get(request.namespace.id) };
    const quota = order.isOverQuota ? checkQuota(own, view) : null;
    try {
      return encodeChanged(await own.resentAdds.change(request, order, quota));
    } catch (error) {
      // The quota has refused it. The caller's own check gives the refusal again.
      if (error instanceof Refusal) return DECLINED;
      throw error;
    }
  }
}
