/** One watch: catches up where it is behind, and sends marks (rules 11 to 15 of docs/internals/watch.md). */
import { hasClusterVersion } from "../../cluster/members/new-features.ts";
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import { hashOf, type Key, partitionOf, partitionOfRange } from "../../core/base/key.ts";
import {
  CLOCK_AHEAD_MAX_MS,
  READER_SILENCE_MAX_MS,
  WATCH_LIFE_MS,
  WATCH_STALL_MS,
} from "../../core/base/limits.ts";
import type { Timer } from "../../env/clock.ts";
import { catchUp } from "./catch-up.ts";
import type { StateTerms } from "./changes-message.ts";
import { type Coverage, NEVER, type Owners } from "./coverage.ts";
import { DeadKeys } from "./dead-keys.ts";
import type { Dispatcher, Listener } from "./dispatcher.ts";
import type { OnEnd, WatchEnd, WatchEvent, WatchHandle, WatchRequest } from "./events.ts";
import { Expiries } from "./expiries.ts";
import type { Dependant, Follower, Followers } from "./follower.ts";
import type { HubParts } from "./hub-parts.ts";
import type { KeyState } from "./key-state.ts";
import { Outbox, type Outboxes, type SharedEvent, sharedEvent } from "./outbox.ts";
import { isFromTheFuture, Pass, type SourceScan, sourceScan } from "./pass.ts";
import { encodeId, scopeOf, type WatchId } from "./position.ts";
import { Progress } from "./progress.ts";
import { Settled, type SettledRanges } from "./settled-ranges.ts";
import type { Group, Subscriptions } from "./subscriptions.ts";

/** How long the first pass waits for the polls at all sources. One that it leaves out may later list all its keys. */
const FIRST_PASS_PATIENCE_MS = 1_000;
const MARK_RETRY_MS = 250;
const PASS_RETRY_MS = { first: 100, max: 3_200 } as const;
/** Rule 14: a pass for expiries may scan, so it is followed by a rest of this many times its duration. */
const REST_FACTOR = 10;
const NONE = Number.POSITIVE_INFINITY;

export interface WatcherParts extends HubParts {
  readonly subscriptions: Subscriptions<Watcher>;
  readonly dispatcher: Dispatcher;
  readonly outboxes: Outboxes;
  readonly settledRanges: SettledRanges;
  readonly followers: Followers;
  onClosed(): void;
}

export class Watcher implements WatchHandle, Listener, Dependant {
  readonly request: WatchRequest;
  readonly arrival: number;
  readonly withValues: boolean;
  readonly #hub: WatcherParts;
  readonly #onEnd: OnEnd;
  readonly #group: Group<Watcher>;
  readonly #outbox: Outbox;
  readonly #beatMs: number;
  /** Rule 29: both are from before the watcher's first read, so every state that it is told includes those rows. */
  readonly #settled: Settled | null;
  readonly #deadAtMs: number;
  #owners: Owners;
  #coverage: Coverage;
  /** At the sources of the coverage. */
  #followers: readonly Follower[];
  #scope: string;
  #progress = new Progress("now");
  #expiries = new Expiries(false, NONE);
  /** From a reset whose state omits dead keys until the next mark. */
  #deadKeys: DeadKeys | null = null;
  /** The wall time that the last mark named. */
  #asOfMs = 0;
  /** These are monotonic. `firstPassAtMs` is null once that pass has begun. */
  #firstPassAtMs: number | null = null;
  #retryAtMs = NEVER;
  #restUntilMs = NEVER;
  #restedAtMs = NEVER;
  #markedMs = NEVER;
  /** When a mark came due, or when the watcher last came closer to it. Null while none is due. */
  #owesMarkSinceMs: number | null = null;
  /** The sources at which the watcher has caught up since its last mark. */
  readonly #caughtUp = new Set<NodeId>();
  #beatAtMs: number;
  #readAtMs: number;
  #longestRestMs = 0;
  #pauseMs: number = PASS_RETRY_MS.first;
  #beatTimer: Timer | null = null;
  #passTimer: Timer | null = null;
  #isNudged = false;
  #isPassing = false;
  #isClosed = false;

  /** REQUIRES: the hub's layout has the namespace. */
  constructor(hub: WatcherParts, request: WatchRequest, onEnd: OnEnd) {
    this.#hub = hub;
    this.request = request;
    this.withValues = request.withValues;
    this.#onEnd = onEnd;
    this.#owners = hub.owners();
    this.#scope = scopeOf(hub.r.env.hasher, this.#owners.layout, request);
    this.#beatMs = Math.min(request.beatMs, hub.idLifeMs / 3);
    this.#beatAtMs = hub.clock.monotonicMs();
    this.#readAtMs = this.#beatAtMs;
    this.#outbox = new Outbox(hub.outboxes, () => this.end("too-slow"));
    this.#group = hub.subscriptions.add(request.namespace.id, request.subject, this);
    this.arrival = hub.subscriptions.arrivals;
    this.#settled = hub.settledRanges.of(this.#group.range);
    this.#deadAtMs = Math.min(hub.r.clock.nowForExpiryMs(), hub.agreedTime().passedMs);
    this.#coverage = this.#currentCoverage();
    this.#followers = hub.followers.acquire(this.#coverage.sources);
    const id = request.resumeFrom;
    this.#begin(id);
    if (id !== null && (id.scope !== this.#scope || this.#isTooOld())) this.#reset();
    else if (id === null && request.withState) this.#outbox.push(sharedEvent({ kind: "reset" }));
  }

  get isFull(): boolean {
    return this.#outbox.isFull;
  }

  whenReady(onReady: () => void): void {
    this.#outbox.whenReady(onReady);
  }

  take(): readonly WatchEvent[] {
    this.#readAtMs = this.#hub.clock.monotonicMs();
    return this.#outbox.take();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#beatTimer?.cancel();
    this.#passTimer?.cancel();
    this.#outbox.close();
    this.#hub.subscriptions.remove(this.request.namespace.id, this.request.subject, this);
    this.#hub.followers.release(this.#followers);
    this.#hub.onClosed();
  }

  end(why: WatchEnd | null): void {
    if (this.#isClosed) return;
    if (why === "too-slow") this.#hub.counts.evictions++;
    if (why === "no-majority") this.#hub.counts.stalls++;
    this.close();
    this.#onEnd(why);
  }

  /** Called for each new layout. */
  adopt(owners: Owners): void {
    // The reset of another watcher may have evicted this one.
    if (this.#isClosed) return;
    const { id, name } = this.request.namespace;
    if (owners.layout.namespaceById(id) === undefined) {
      const isRenewed = owners.layout.namespaceByName(name) !== undefined;
      this.end(isRenewed ? "namespace-renewed" : "namespace-deleted");
      return;
    }
    if (owners.layout.namespaceById(id)?.restoring !== undefined) {
      this.end("namespace-closed");
      return;
    }
    const isForced = owners.layout.document.generation !== this.#owners.layout.document.generation;
    this.#owners = owners;
    this.#followOwners();
    if (isForced) {
      this.#scope = scopeOf(this.#hub.r.env.hasher, owners.layout, this.request);
      this.#reset();
    }
    this.nudge();
  }

  deliver(shared: SharedEvent | null, state: KeyState, key: Key, isAsked = false): void {
    this.#deadKeys?.noteTold(key, isAsked);
    if (this.#expiries.note(state)) this.nudge();
    if (shared === null) return;
    this.#hub.counts.events++;
    this.#outbox.push(shared);
  }

  fallBehind(): void {
    this.#progress.leaveAll();
    this.nudge();
  }

  fallBehindAt(follower: Follower): void {
    this.#progress.leave(follower);
    this.nudge();
  }

  nudge(): void {
    if (this.#isNudged || this.#isPassing) return;
    this.#isNudged = true;
    Promise.resolve()
      .then(() => this.#tend())
      .catch(this.#fail);
  }

  readonly #fail = (error: unknown): void => {
    this.#hub.report(error);
    this.end("failed");
  };

  /** Start, resume and reset are one path: the watcher is behind at every source. */
  #begin(id: WatchId | null): void {
    const { clock, r } = this.#hub;
    const { withState, withExpiries, omitsDead } = this.request;
    this.#deadKeys = id === null && withState && omitsDead ? new DeadKeys(this.#hub) : null;
    this.#progress = new Progress(id?.positions ?? (withState ? "beginning" : "now"));
    this.#asOfMs = id?.asOfMs ?? this.#hub.agreedTime().startMs;
    // Rule 14: without the state, only a scan can find the next expiry.
    const dueMs = withState || !withExpiries ? NONE : r.clock.nowForExpiryMs();
    this.#expiries = new Expiries(withExpiries, id?.dueMs ?? dueMs);
    this.#firstPassAtMs = clock.monotonicMs() + FIRST_PASS_PATIENCE_MS;
    this.#restUntilMs = NEVER;
    this.#owesMarkSinceMs ??= clock.monotonicMs();
    this.#beatIn(Math.min(this.#beatMs, FIRST_PASS_PATIENCE_MS));
    this.nudge();
  }

  #reset(): void {
    this.#hub.counts.resets++;
    this.#begin(null);
    this.#outbox.push(sharedEvent({ kind: "reset" }));
  }

  /** Rule 15: tombstones that the reader has not seen may have been reaped. The age of a future id is unknown. */
  #isTooOld(): boolean {
    const ageMs = this.#hub.agreedTime().startMs - this.#asOfMs;
    return ageMs > this.#hub.idLifeMs || ageMs < -CLOCK_AHEAD_MAX_MS;
  }

  #currentCoverage(): Coverage {
    const { id, policy } = this.request.namespace;
    const { layout } = this.#owners;
    return this.#owners.coverageOf(layout.namespaceById(id)?.policy ?? policy, this.#partition());
  }

  /** Rule 21: the partition of all watched keys, or null if they may be in several. */
  #partition(): PartitionId | null {
    const { hasher } = this.#hub.r.env;
    const { partitions } = this.#owners.layout;
    const { range } = this.#group;
    if (this.request.subject.isPrefix) return partitionOfRange(hasher, range, partitions);
    return partitionOf(hashOf(hasher, range.namespace, range.start), partitions);
  }

  /** Acquires before it releases, so that the followers of the remaining owners keep running. */
  #followOwners(): void {
    const former = this.#followers;
    this.#coverage = this.#currentCoverage();
    this.#followers = this.#hub.followers.acquire(this.#coverage.sources);
    this.#hub.followers.release(former);
  }

  /** Runs passes while one is due, and then sets a timer for the next. */
  async #tend(): Promise<void> {
    this.#isNudged = false;
    this.#passTimer?.cancel();
    while (!this.#isClosed) {
      const waitMs = this.#untilPassMs();
      if (waitMs > 0) {
        // Each beat looks again.
        if (waitMs > this.#beatMs) return;
        this.#passTimer = this.#hub.clock.after(Math.ceil(waitMs), () => this.nudge());
        return;
      }
      this.#isPassing = true;
      await this.#outbox.untilSpace();
      if (!this.#isClosed) await this.#pass();
      this.#isPassing = false;
      if (this.#owesMarkSinceMs !== null) this.#tryMark();
    }
  }

  #untilPassMs(): number {
    const nowMs = this.#hub.clock.monotonicMs();
    const followers = this.#followers;
    const awaited = followers.filter((one) => one.state !== "silent" && !one.serves(this.#group));
    for (const follower of awaited) follower.expect(this);
    if (this.#firstPassAtMs !== null) return awaited.length > 0 ? this.#firstPassAtMs - nowMs : 0;
    const isBehind = followers.some((one) => this.#mayJoin(one));
    return Math.min(isBehind ? this.#retryAtMs - nowMs : NONE, this.#untilExpiryPassMs());
  }

  #mayJoin(follower: Follower): boolean {
    return follower.serves(this.#group) && !this.#progress.isJoined(follower);
  }

  #untilExpiryPassMs(): number {
    const { clock, r } = this.#hub;
    return Math.max(
      this.#expiries.dueMs - r.clock.nowForExpiryMs(),
      this.#restUntilMs - clock.monotonicMs(),
    );
  }

  async #pass(): Promise<void> {
    const hub = this.#hub;
    const progress = this.#progress;
    const isDue = this.#untilExpiryPassMs() <= 0;
    const interval = isDue ? this.#expiries.beginInterval(hub.r.clock.nowForExpiryMs()) : null;
    const isFirst = this.#firstPassAtMs !== null;
    const asksAll = isDue || isFirst;
    this.#firstPassAtMs = null;
    const followers = this.#followers.filter(
      (one) => one.state === "responding" && (asksAll || this.#mayJoin(one)),
    );
    const behind = followers.filter((one) => !progress.isJoined(one)).map(({ source }) => source);
    const scans = followers.map((one) => {
      const scan = sourceScan(one.source, progress.beginPass(one, one.serves(this.#group)));
      if (scan.after === null && interval === null) scan.state = this.#stateTermsAt(one);
      return scan;
    });
    if (progress.hasLostHistory(this.#coverage)) return this.#reset();
    hub.counts.passes++;
    const suffices = (left: readonly SourceScan[]): boolean =>
      interval === null
        ? progress.heardUntilMs(this.#coverage, left) > this.#markedMs
        : this.#isMajority(left);
    const pass = new Pass(hub, { ranges: [this.#group.range], interval }, scans, suffices);
    const isVoid = (): boolean => this.#isClosed || this.#progress !== progress;
    const busyMs = await catchUp({
      hub,
      listener: this,
      outbox: this.#outbox,
      pass,
      isVoid,
      deadKeys: () => this.#deadKeys,
      pace: isFirst ? this.request.pace : undefined,
    });
    if (isVoid()) return;
    if (scans.some(isFromTheFuture)) return this.#reset();
    for (const scan of scans) progress.verifyId(scan);
    const ended = scans.filter(
      (scan, at) => pass.scans.includes(scan) && progress.endPass(followers[at] as Follower, scan),
    );
    const nowMs = hub.clock.monotonicMs();
    for (const { source } of ended) if (behind.includes(source)) this.#noteCaughtUp(source, nowMs);
    const hasFailed = ended.length < scans.length;
    const isScanned = interval === null || this.#passExpiries(ended);
    this.#retryAtMs = hasFailed ? nowMs + this.#pauseMs : NEVER;
    if (isDue) this.#restUntilMs = this.#restEndMs(nowMs, busyMs) + (isScanned ? 1 : this.#pauseMs);
    const doubledMs = Math.min(2 * this.#pauseMs, PASS_RETRY_MS.max);
    this.#pauseMs = hasFailed || !isScanned ? doubledMs : PASS_RETRY_MS.first;
  }

  #stateTermsAt(follower: Follower): StateTerms | undefined {
    if (!hasClusterVersion(this.#hub.r.membership, 9)) return undefined;
    const settled = this.#deadKeys && this.#settled?.at(follower, this.#owners);
    const withValues = this.withValues && this.request.namespace.kind === undefined;
    return { withValues, settled: settled ?? null, deadAtMs: this.#deadAtMs };
  }

  /**
   * Rule 12: a long pass that ends with too few sources must not end the watch, since the next one may bring the rest.
   * Each source counts once for a mark, so a watch that cannot get a majority still ends.
   */
  #noteCaughtUp(source: NodeId, nowMs: number): void {
    if (this.#owesMarkSinceMs === null || this.#caughtUp.has(source)) return;
    this.#caughtUp.add(source);
    this.#owesMarkSinceMs = nowMs;
  }

  /** Whether the scans are those of a majority of every watched shard. */
  #isMajority(scans: readonly SourceScan[]): boolean {
    const heard = new Map(scans.map((scan) => [scan.source, scan.heard]));
    return this.#coverage.heardUntilMs((source) => heard.get(source)) !== NEVER;
  }

  /** Rule 14: rests add up, less the longest one, so the scan that builds an index delays no expiry. */
  #restEndMs(nowMs: number, busyMs: number): number {
    this.#longestRestMs = Math.max(this.#longestRestMs, REST_FACTOR * busyMs);
    this.#restedAtMs = Math.max(this.#restedAtMs, nowMs) + REST_FACTOR * busyMs;
    return Math.max(nowMs, this.#restedAtMs - this.#longestRestMs);
  }

  /** Rule 14: the interval is done once a majority of every watched shard has listed it. */
  #passExpiries(ended: readonly SourceScan[]): boolean {
    if (!this.#isMajority(ended)) return false;
    this.#expiries.endInterval(Math.min(...ended.map(({ nextExpiryMs }) => nextExpiryMs)));
    return true;
  }

  #beatIn(delayMs: number): void {
    this.#beatTimer?.cancel();
    if (!this.#isClosed) this.#beatTimer = this.#hub.clock.after(delayMs, this.#beat);
  }

  readonly #beat = (): void => {
    const nowMs = this.#hub.clock.monotonicMs();
    if (this.#outbox.bytes === 0) this.#readAtMs = nowMs;
    if (nowMs - this.#readAtMs >= READER_SILENCE_MAX_MS) this.end("too-slow");
    if (nowMs - this.request.startedMs >= WATCH_LIFE_MS) this.end(null);
    this.#owesMarkSinceMs ??= nowMs;
    this.#beatIn(MARK_RETRY_MS);
    this.#tryMark();
    this.nudge();
  };

  #tryMark(): void {
    const { clock } = this.#hub;
    // Rule 12: a mark counts only under the present layout.
    if (!this.#isClosed) this.#hub.owners();
    if (this.#isClosed) return;
    // Rule 15.
    if (this.#isTooOld() || this.#progress.hasLostHistory(this.#coverage)) this.#reset();
    const nowMs = clock.monotonicMs();
    const untilMs = this.#progress.heardUntilMs(this.#coverage);
    if (untilMs > this.#markedMs) this.#mark(untilMs, nowMs);
    else if (!this.#isPassing && nowMs - (this.#owesMarkSinceMs ?? nowMs) >= WATCH_STALL_MS) {
      this.end("no-majority");
    } else if (nowMs - this.#beatAtMs >= this.#beatMs + 2 * MARK_RETRY_MS) {
      this.#beatAtMs = nowMs;
      if (this.#outbox.bytes === 0) this.#outbox.push(sharedEvent({ kind: "idle" }));
    }
  }

  /** A mark goes through the queue, behind all events that it covers. */
  #mark(untilMs: number, nowMs: number): void {
    const { r } = this.#hub;
    const { passedMs, startMs } = this.#hub.agreedTime();
    this.#markedMs = untilMs;
    const positions = this.#progress.mark(this.#followers);
    // A range without dead keys would only displace one that has some.
    if (this.#deadKeys?.hasOmitted) {
      this.#hub.settledRanges.note(this.#group.range, new Settled(positions, this.#owners));
    }
    this.#deadKeys = null;
    this.#asOfMs = startMs - (nowMs - untilMs);
    this.#owesMarkSinceMs = null;
    this.#caughtUp.clear();
    this.#beatAtMs = nowMs;
    this.#beatIn(this.#beatMs);
    const id = encodeId(r.env.hasher, {
      scope: this.#scope,
      // Another node may judge the id, so it gets the earlier time: while clocks disagree it looks older, never newer.
      asOfMs: passedMs - (nowMs - untilMs),
      dueMs: this.#expiries.dueMs,
      positions,
    });
    const atMs = Math.floor(untilMs - this.request.startedMs);
    this.#outbox.push(sharedEvent({ kind: "sync", id, atMs }, id.length));
  }
}
