/**
 * The stale cache of a machine with several members. Only a key's home member caches it, and a write at any other
 * member evicts it there before the writer's client gets its response.
 */
import type { Key } from "../../core/base/key.ts";
import type { Metric } from "../../core/base/metrics.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { CHANNEL_HUNG_MS } from "../../env/local-channel.ts";
import { within } from "../../env/worker.ts";
import type { GetOutcome, GetRequest } from "../../replication/replica/requests.ts";
import type { ServiceDeps } from "../deps.ts";
import type { AgedOutcome, StaleCache } from "../stale-cache.ts";
import { CHANNEL_CALL, messageCodec } from "./machine-messages.ts";
import type { HomeRouter } from "./machine-router.ts";

type Deps = Pick<ServiceDeps, "env" | "store" | "membership">;

/** An eviction is queued even for a hung member, which reads it as soon as it runs again. */
const UNTIL_READ = { silenceMs: Number.POSITIVE_INFINITY };
const KEY_IDS = messageCodec<readonly string[]>();
const DONE = new Uint8Array(0);

export class MachineCache {
  readonly #deps: Deps;
  readonly #router: HomeRouter;
  readonly #own: StaleCache;
  /** The layout that the entries were cached under. */
  #layout: ActiveLayout | undefined;
  /** By member index, the key ids that have not been sent yet. */
  readonly #unsent = new Map<number, string[]>();
  /** By member index, the last eviction while it is unconfirmed. A member confirms them in order. */
  readonly #unconfirmed = new Map<number, Promise<void>>();
  /** The members that have missed an eviction, as in a hang that filled their queue. They must clear their cache. */
  readonly #missed = new Set<number>();

  constructor(deps: Deps, router: HomeRouter, own: StaleCache) {
    this.#deps = deps;
    this.#router = router;
    this.#own = own;
    router.localChannel.handle(CHANNEL_CALL.evict, (bytes) => {
      for (const id of KEY_IDS.decode(bytes).head) own.evict({ id });
      return DONE;
    });
    router.localChannel.handle(CHANNEL_CALL.clear, () => {
      own.clear();
      return DONE;
    });
  }

  /** As `StaleCache.get`. Away from the key's home member, it always reads. */
  get(request: GetRequest, staleMs: number): AgedOutcome | Promise<AgedOutcome> {
    const layout = this.#deps.membership.layout();
    // A key may have had another home in between, which is where its writes evicted it.
    if (layout !== this.#layout) this.#own.clear();
    this.#layout = layout;
    if (this.#router.isHome(request.key)) return this.#own.get(request, staleMs);
    const found = this.#deps.store.get(request);
    return found instanceof Promise ? found.then(fresh) : fresh(found);
  }

  evict(key: Key): void {
    const home = this.#router.homeOf(key);
    if (home === this.#router.localChannel.index) {
      this.#own.evict(key);
      return;
    }
    if (this.#unsent.size === 0) this.#deps.env.clock.endOfTurn(() => this.#sendEvictions());
    const ids = this.#unsent.get(home) ?? [];
    this.#unsent.set(home, ids);
    ids.push(key.id);
  }

  clear(): void {
    const { index, count } = this.#router.localChannel;
    this.#own.clear();
    for (let other = 0; other < count; other++) {
      if (other !== index) this.#send(other, CHANNEL_CALL.clear, DONE);
    }
  }

  /** Resolves when all members that do not hang have applied the evictions so far. Null if they already have. */
  whenEvicted(): Promise<unknown> | null {
    this.#sendEvictions();
    const awaited: Promise<void>[] = [];
    for (const [index, confirmed] of this.#unconfirmed) {
      if (this.#router.localChannel.isReachable(index)) awaited.push(confirmed);
    }
    if (awaited.length === 0) return null;
    return within(this.#deps.env.clock, CHANNEL_HUNG_MS, Promise.all(awaited));
  }

  collect(): readonly Metric[] {
    return this.#own.collect();
  }

  #sendEvictions(): void {
    for (const [index, ids] of this.#unsent) {
      this.#send(index, CHANNEL_CALL.evict, KEY_IDS.encode(ids));
    }
    this.#unsent.clear();
  }

  #send(index: number, kind: number, bytes: Uint8Array): void {
    const end = (isApplied: boolean): void => {
      if (this.#unconfirmed.get(index) === confirmed) this.#unconfirmed.delete(index);
      if (!isApplied) this.#missed.add(index);
      else if (this.#missed.delete(index)) this.#send(index, CHANNEL_CALL.clear, DONE);
    };
    const confirmed = this.#router.localChannel.call(index, kind, bytes, 0, UNTIL_READ).then(
      () => end(true),
      () => end(false),
    );
    this.#unconfirmed.set(index, confirmed);
  }
}

function fresh(found: GetOutcome): AgedOutcome {
  return { found, ageMs: null };
}
