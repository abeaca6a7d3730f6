/** Serves the watchers of one node (docs/internals/watch.md). Without watchers it has no timer, and sends nothing. */
import { assert } from "../../core/base/assert.ts";
import { countMetrics, gauge, type Metric, zeros } from "../../core/base/metrics.ts";
import { Semaphore } from "../../core/collections/semaphore.ts";
import { Owners } from "./coverage.ts";
import { Dispatcher } from "./dispatcher.ts";
import type { OnEnd, WatchEnd, Watches, WatchHandle, WatchRequest } from "./events.ts";
import { Follower, Followers } from "./follower.ts";
import { type HubDeps, type HubParts, WATCH_COUNTS } from "./hub-parts.ts";
import { Outboxes } from "./outbox.ts";
import { SettledRanges } from "./settled-ranges.ts";
import { Subscriptions } from "./subscriptions.ts";
import { Watcher, type WatcherParts } from "./watcher.ts";

/** Pages of watchers' own passes that run at once. Between regions a page mostly waits, so more may. */
const PAGES_AT_ONCE = { near: 8, far: 64 } as const;
const FAR_MS = 10;

export class Hub implements Watches {
  readonly #parts: WatcherParts;
  #owners: Owners | null = null;
  #watchers = 0;
  #isStopping = false;

  constructor(deps: HubDeps) {
    const near = new Semaphore(PAGES_AT_ONCE.near);
    const far = new Semaphore(PAGES_AT_ONCE.far);
    const hub: HubParts = {
      ...deps,
      counts: zeros(WATCH_COUNTS),
      idLifeMs: deps.graceMs / 3,
      owners: () => this.#ownersNow(),
      inTurn: (scans, page) =>
        (scans.some(({ source }) => deps.r.peerTimes.distanceMs(source) > FAR_MS)
          ? far
          : near
        ).take(page),
      report: (error) => this.#report(error),
    };
    const subscriptions = new Subscriptions<Watcher>(deps.limits.ranges);
    const dispatcher = new Dispatcher(hub, subscriptions);
    this.#parts = {
      ...hub,
      subscriptions,
      dispatcher,
      settledRanges: new SettledRanges(),
      outboxes: new Outboxes(deps.clock, deps.limits),
      followers: new Followers((source) => new Follower(this.#parts, source)),
      onClosed: () => {
        if (--this.#watchers === 0) dispatcher.forget();
      },
    };
  }

  open(request: WatchRequest, onEnd: OnEnd): WatchHandle | WatchEnd | "full" {
    const { subscriptions, limits } = this.#parts;
    if (this.#isStopping) return "stopping";
    const { id } = request.namespace;
    const namespace = this.#ownersNow().layout.namespaceById(id);
    if (namespace === undefined) return "namespace-deleted";
    if (namespace.restoring !== undefined) return "namespace-closed";
    if (this.#watchers >= limits.watchers || !subscriptions.hasSpaceFor(id)) return "full";
    this.#watchers++;
    return new Watcher(this.#parts, request, onEnd);
  }

  /** Ends every watch, and refuses new ones. */
  stop(): void {
    this.#isStopping = true;
    for (const watcher of this.#parts.subscriptions.all()) watcher.end("stopping");
  }

  collect(): readonly Metric[] {
    const { counts, outboxes } = this.#parts;
    return [
      gauge("watchers", "Open watches.", this.#watchers),
      gauge("watch_queued_bytes", "Memory of events that wait for their readers.", outboxes.bytes),
      ...countMetrics(WATCH_COUNTS, counts),
    ];
  }

  #ownersNow(): Owners {
    const before = this.#owners;
    const layout = this.#parts.r.membership.layout() ?? before?.layout;
    assert(layout !== undefined, "a watch is opened under a layout");
    if (before?.layout === layout) return before;
    const owners = new Owners(layout, before);
    this.#owners = owners;
    for (const watcher of this.#parts.subscriptions.all()) watcher.adopt(owners);
    return owners;
  }

  #report(error: unknown): void {
    if (this.#isStopping) return;
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.#parts.r.env.logger.error("watch-failed", { error: text });
  }
}
