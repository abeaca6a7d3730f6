/** How far one watcher has come at each source (rules 10 to 12 of docs/internals/watch.md). */
import type { NodeId } from "../../core/base/ids.ts";
import type { SourcePosition } from "./changes-message.ts";
import type { Coverage, Heard } from "./coverage.ts";
import type { Follower } from "./follower.ts";
import type { SourceScan } from "./pass.ts";
import { databaseTagOf, type Position } from "./position.ts";

interface Standing {
  readonly follower: Follower;
  heard: Heard | null;
  /** What the follower had heard when a pass found the source rebuilding. That poll may have been for other ranges. */
  refuted: Heard | null;
  /** The follower's progress is this watcher's too. */
  isJoined: boolean;
  /** A pass that began when the follower served the watcher is running, and nothing has been missed since. */
  isJoining: boolean;
}

export class Progress {
  /** By node tag. */
  readonly #positions: Map<string, Position>;
  readonly #standings = new Map<NodeId, Standing>();
  /** Since the last mark: the sources whose position was of no use, and those among them with another database. */
  readonly #strangers = new Set<NodeId>();
  readonly #replaced = new Set<NodeId>();
  /** Until its first mark, a watch without state starts wherever a source stands. */
  #isFromNow: boolean;
  /** The watch was resumed, and no source has yet shown a database that its id names. */
  #isUnverified: boolean;

  constructor(start: ReadonlyMap<string, Position> | "now" | "beginning") {
    this.#positions = new Map(typeof start === "string" ? [] : start);
    this.#isFromNow = start === "now";
    this.#isUnverified = typeof start !== "string";
  }

  isJoined(follower: Follower): boolean {
    return this.#standingAt(follower).isJoined;
  }

  /** Where a pass at this source begins. REQUIRES: the source responds. */
  beginPass(follower: Follower, isServed: boolean): SourceScan["after"] {
    const standing = this.#catchUpWith(this.#standingAt(follower));
    standing.isJoining = isServed;
    const { database } = follower.position as SourcePosition;
    const position = this.#positions.get(follower.nodeTag);
    if (position?.databaseTag === databaseTagOf(database)) {
      return { database, sequence: position.sequence };
    }
    this.#strangers.add(follower.source);
    if (position !== undefined) this.#replaced.add(follower.source);
    // Rule 3: a new owner or disk may hold the only word of a change, under any sequence.
    return position === undefined && this.#isFromNow ? "now" : null;
  }

  /** Rule 22. Call after each scan, also one that has failed since its first response. */
  verifyId({ source, after, to }: SourceScan): void {
    // A position from an earlier pass of this watcher says nothing about its id.
    if (this.#strangers.has(source) || after === null || after === "now") return;
    if (after.database === to?.database) this.#isUnverified = false;
  }

  /** All keys of the scan are queued. False if the follower does not know the source's database yet. */
  endPass(follower: Follower, { to, heard }: SourceScan): boolean {
    if (to === null || to.database !== follower.position?.database) return false;
    const standing = this.#standingAt(follower);
    this.#advance(standing, to, heard);
    if (heard === null) standing.refuted = follower.heard;
    // Rule 11.
    if (standing.isJoining) standing.isJoined = true;
    return true;
  }

  /** Rule 10. REQUIRES: the follower has not yet finished the round in which the watcher missed something. */
  leave(follower: Follower): void {
    const standing = this.#catchUpWith(this.#standingAt(follower));
    standing.isJoined = false;
    standing.isJoining = false;
  }

  leaveAll(): void {
    for (const { follower } of this.#standings.values()) this.leave(follower);
  }

  /** With `running`: what the result would be once those scans have ended. */
  heardUntilMs(coverage: Coverage, running: readonly SourceScan[] = []): number {
    for (const standing of this.#standings.values()) this.#catchUpWith(standing);
    return coverage.heardUntilMs(
      (source) =>
        running.find((scan) => scan.source === source)?.heard ?? this.#standings.get(source)?.heard,
    );
  }

  /**
   * Whether the reader may hold states that the cluster has lost, as after a restore: a majority of some shard's
   * disks is new, or a disk is new and no source that was heard is known. Rule 22: nor can owners that are all
   * unknown to a resumed id rule that out.
   */
  hasLostHistory(coverage: Coverage): boolean {
    if (this.#isUnverified && Number.isFinite(this.heardUntilMs(coverage))) return true;
    if (this.#replaced.size === 0) return false;
    if (coverage.hasMajorityIn(this.#replaced)) return true;
    const isKnown = (source: NodeId): boolean =>
      !this.#strangers.has(source) && Boolean(this.#standings.get(source)?.heard);
    return Number.isFinite(this.heardUntilMs(coverage)) && !coverage.sources.some(isKnown);
  }

  /** The positions for the id of a mark. REQUIRES: `heardUntilMs` was just called. */
  mark(followers: readonly Follower[]): ReadonlyMap<string, Position> {
    const positions = new Map<string, Position>();
    for (const { nodeTag, position: last, state } of followers) {
      // A source that has fallen silent before the watch began need not list all its keys when it returns.
      if (this.#isFromNow && state === "silent" && last !== null && !this.#positions.has(nodeTag)) {
        this.#positions.set(nodeTag, positionOf(last));
      }
      const position = this.#positions.get(nodeTag);
      if (position !== undefined) positions.set(nodeTag, position);
    }
    this.#isFromNow = false;
    this.#strangers.clear();
    this.#replaced.clear();
    return positions;
  }

  #standingAt(follower: Follower): Standing {
    const known = this.#standings.get(follower.source);
    if (known?.follower === follower) return known;
    const standing = { follower, heard: null, refuted: null, isJoined: false, isJoining: false };
    this.#standings.set(follower.source, standing);
    return standing;
  }

  #catchUpWith(standing: Standing): Standing {
    const { position, heard } = standing.follower;
    if (!standing.isJoined || position === null) return standing;
    this.#advance(standing, position, heard === standing.refuted ? null : heard);
    return standing;
  }

  #advance(standing: Standing, to: SourcePosition, heard: Heard | null): void {
    const { nodeTag } = standing.follower;
    const known = this.#positions.get(nodeTag);
    const next = positionOf(to);
    if (known?.databaseTag !== next.databaseTag || known.sequence < next.sequence) {
      this.#positions.set(nodeTag, next);
    }
    if (heard !== null && (standing.heard === null || standing.heard.atMs <= heard.atMs)) {
      standing.heard = heard;
    }
  }
}

function positionOf({ database, sequence }: SourcePosition): Position {
  return { databaseTag: databaseTagOf(database), sequence };
}
