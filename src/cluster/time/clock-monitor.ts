/**
 * Estimates this node's clock offset from the times in gossip responses. Causality does not depend on clocks, but
 * expiry and the order of concurrent writes do. So a node far from its peers' median raises an alarm and lets others
 * coordinate. Expiry and stamps use the median of all clocks (heard-clocks.ts). Without samples a node falls back on
 * its own clock, corrected by what it has learned before. A peer here stands for another machine (clock-votes.ts).
 */
import type { NodeId } from "../../core/base/ids.ts";
import type { AgreedTime, ClockGuard } from "../../core/records/clock.ts";
import type { Env } from "../../env/env.ts";
import { GOSSIP_TIMEOUT_MS } from "../members/cluster-limits.ts";
import { ClockJumps } from "./clock-jumps.ts";
import type { ClockVotes } from "./clock-votes.ts";
import { HeardClocks } from "./heard-clocks.ts";
import {
  CLOCK_JUMP_HOLD_MS,
  CLOCK_OFFSET_ALARM_MS,
  CLOCK_OFFSET_CLEAR_MS,
  CLOCK_SAMPLE_LIFE_MS,
  CLOCK_SAMPLE_ROUND_TRIP_MAX_MS,
  FUTURE_STAMP_LOG_PAUSE_MS,
} from "./time-limits.ts";

/** A single peer may itself be wrong. Then both nodes raise the alarm, and neither gives way. */
const PEERS_TO_GIVE_WAY_MIN = 2;

/** Smaller differences are measurement noise. */
const SLEEP_MIN_MS = 1_000;

interface Sample {
  /** The peer's wall clock at local monotonic time zero. This way a jump of the local wall clock shows at once. */
  readonly wallAtZeroMs: number;
  readonly takenMs: number;
  /** The local wall clock at monotonic time zero. */
  readonly ownAtZeroMs: number;
}

export class ClockMonitor implements ClockGuard {
  /** Stamps that were too far ahead to be followed. */
  futureStamps = 0;
  #futureStampLoggedMs = Number.NEGATIVE_INFINITY;
  readonly #jumps: ClockJumps;
  readonly #isAlone: () => boolean;
  readonly #env: Pick<Env, "clock" | "logger">;
  readonly #votes: ClockVotes;
  /** The precise samples, for the alarm. One for each other machine. */
  readonly #samples = new Map<NodeId, Sample>();
  readonly #heard: HeardClocks;
  /** The local wall clock at monotonic time zero, when the newest peer was heard. */
  #heardAtZeroMs = 0;
  #alarm = false;
  /**
   * The median from when enough peers last responded during the alarm, or null. It outlives the samples, so that an
   * isolated node does not fall back to its wrong clock.
   */
  #trustedWallAtZeroMs: number | null = null;
  /** The local time from before a jump, kept until a peer confirms the new time or `untilMs` passes. */
  #held: { readonly wallAtZeroMs: number; readonly untilMs: number } | null = null;

  /** `isAlone`: this node's machine is the whole cluster. */
  constructor(env: Pick<Env, "clock" | "logger">, isAlone: () => boolean, votes: ClockVotes) {
    this.#env = env;
    this.#votes = votes;
    this.#heard = new HeardClocks(votes);
    this.#isAlone = isAlone;
    this.#jumps = new ClockJumps(env.logger, (atZeroMs) => {
      if (this.#hasPeerNear(atZeroMs, env.clock.monotonicMs())) return true;
      return this.#samples.size === 0 && this.#held === null && !this.#alarm;
    });
    this.wallMs();
  }

  /** Records that a peer reported `wallMs` in response to a request sent at local monotonic time `sentMs`. */
  observe(peer: NodeId, wallMs: number, sentMs: number): void {
    const nowMs = this.#env.clock.monotonicMs();
    const roundTripMs = nowMs - sentMs;
    // Only a pause of this process makes it longer.
    if (roundTripMs > GOSSIP_TIMEOUT_MS) return;
    this.#votes.keepOneEach(this.#samples);
    if (this.#votes.isLocal(peer)) {
      this.#heard.recount(nowMs);
      return;
    }
    const wallAtZeroMs = wallMs + roundTripMs / 2 - nowMs;
    const ownWallMs = this.#env.clock.wallMs();
    this.#checkForJump(ownWallMs, nowMs);
    const ownAtZeroMs = ownWallMs - nowMs;
    const [sampled = peer, before] =
      [...this.#samples].find(([node]) => this.#votes.isSameClock(node, peer)) ?? [];
    // Both wall clocks advanced but the monotonic one did not: the machine slept, and all samples are stale.
    const sleptMs = before === undefined ? 0 : ownAtZeroMs - before.ownAtZeroMs;
    const peerSleptMs = before === undefined ? 0 : wallAtZeroMs - before.wallAtZeroMs;
    if (sleptMs > SLEEP_MIN_MS && Math.abs(peerSleptMs - sleptMs) < SLEEP_MIN_MS) {
      this.#samples.clear();
      this.#heard.mayHaveSlept(sleptMs, ownAtZeroMs, nowMs);
      if (this.#trustedWallAtZeroMs !== null) this.#trustedWallAtZeroMs += sleptMs;
    }
    // The peer has rounded its time down.
    const sample = { lowMs: wallMs - nowMs, highMs: wallMs + 1 - sentMs, takenMs: nowMs };
    this.#heard.add(peer, sample, ownAtZeroMs);
    this.#heardAtZeroMs = ownAtZeroMs;
    // The peer read its clock at an unknown point of the round trip, so a slow response is too imprecise for the alarm.
    if (roundTripMs > CLOCK_SAMPLE_ROUND_TRIP_MAX_MS) return;
    this.#samples.delete(sampled);
    this.#samples.set(peer, { wallAtZeroMs, takenMs: nowMs, ownAtZeroMs });
    this.#judge();
  }

  /** The time for expiry. Without a sample it is `wallMs`. */
  agreed(): AgreedTime {
    const wallMs = this.#env.clock.wallMs();
    const nowMs = this.#env.clock.monotonicMs();
    const ownMs = this.#corrected(wallMs, nowMs);
    return this.#heard.agreed(wallMs, nowMs) ?? { passedMs: ownMs, startMs: ownMs };
  }

  /** Whether `agreed` rests on a current sample of a peer's clock. */
  get isSampled(): boolean {
    const wallMs = this.#env.clock.wallMs();
    const nowMs = this.#env.clock.monotonicMs();
    return !this.#mayHaveSlept(wallMs, nowMs) && this.#heard.agreed(wallMs, nowMs) !== null;
  }

  /** The time for stamps: the nearest to `wallMs` that the agreed time allows. */
  stampMs(): number {
    const { passedMs, startMs } = this.agreed();
    return passedMs === startMs ? passedMs : Math.min(Math.max(this.wallMs(), passedMs), startMs);
  }

  /** The samples age by the monotonic clock, so after a sleep they are all behind. */
  #mayHaveSlept(wallMs: number, nowMs: number): boolean {
    return wallMs - nowMs - this.#heardAtZeroMs > SLEEP_MIN_MS;
  }

  /**
   * The peers' median clock minus the local one, in ms: positive if this node is behind. Null without samples. With two
   * middle values it takes the point between them nearest to the local clock. In a cluster of three, their mean would
   * make a correct clock look wrong.
   */
  offsetMs(): number | null {
    const offsets = this.#offsets();
    if (offsets.length === 0) return null;
    const lower = offsets[(offsets.length - 1) >> 1] as number;
    const upper = offsets[offsets.length >> 1] as number;
    return Math.min(Math.max(0, lower), upper);
  }

  /** Each peer's offset from the local clock, ascending. */
  #offsets(): number[] {
    const nowMs = this.#env.clock.monotonicMs();
    this.#forgetOld(nowMs);
    const ownAtZeroMs = this.#env.clock.wallMs() - nowMs;
    const offsets = Array.from(this.#samples.values(), (one) => one.wallAtZeroMs - ownAtZeroMs);
    return offsets.sort((a, b) => a - b);
  }

  get isOff(): boolean {
    return this.#alarm;
  }

  /** Others should coordinate in this node's place. */
  get givesWay(): boolean {
    if (!this.#alarm) return false;
    this.#forgetOld(this.#env.clock.monotonicMs());
    return this.#samples.size >= PEERS_TO_GIVE_WAY_MIN;
  }

  /** This node's own time, in ms since 1970: the wall clock, unless it is known to be wrong or has just jumped. */
  wallMs(): number {
    return this.#corrected(this.#env.clock.wallMs(), this.#env.clock.monotonicMs());
  }

  #corrected(wallMs: number, nowMs: number): number {
    this.#checkForJump(wallMs, nowMs);
    const atZeroMs = this.#trustedWallAtZeroMs ?? this.#held?.wallAtZeroMs;
    return atZeroMs === undefined ? wallMs : atZeroMs + nowMs;
  }

  /** The clock has jumped forward, and no peer has said yet whether it is wrong or the machine has slept. */
  get isUnsure(): boolean {
    const wallMs = this.wallMs();
    if (this.#held === null || this.#trustedWallAtZeroMs !== null) return false;
    return this.#env.clock.wallMs() - wallMs > CLOCK_OFFSET_ALARM_MS;
  }

  /** Jumps of the local wall clock since the start. */
  get jumps(): number {
    this.wallMs();
    return this.#jumps.count;
  }

  beforeJumpsMs(): number {
    return this.#jumps.earliestMs(this.#env.clock.monotonicMs());
  }

  sawFutureStamp(aheadMs: number): void {
    this.futureStamps++;
    const nowMs = this.#env.clock.monotonicMs();
    if (nowMs - this.#futureStampLoggedMs < FUTURE_STAMP_LOG_PAUSE_MS) return;
    this.#futureStampLoggedMs = nowMs;
    this.#env.logger.warn("stamp-in-future", {
      aheadMs: Math.round(aheadMs),
      advice:
        "a key was written by a clock that was ahead, or this node's clock is behind. Such a write wins over " +
        "concurrent ones, and its TTL may be too long: check the time service of every node",
    });
  }

  /** The local wall clock if it is close to the peers' median or this machine is the whole cluster; otherwise null. */
  confirmedWallMs(): number | null {
    const isNear = (offsetMs: number): boolean => Math.abs(offsetMs) <= CLOCK_OFFSET_ALARM_MS;
    // Between two peers that disagree, the median may match neither.
    const isConfirmed = isNear(this.offsetMs() ?? 0) && this.#offsets().some(isNear);
    return this.#isAlone() || isConfirmed ? this.#env.clock.wallMs() : null;
  }

  /**
   * Keeps the previous time after a jump if a peer had confirmed it: that peer will soon show which is right. A single
   * machine keeps it after a jump back, unless that corrects an earlier jump. A jump forward may be a sleep.
   */
  #checkForJump(wallMs: number, nowMs: number): void {
    if (this.#held !== null && nowMs > this.#held.untilMs) this.#held = null;
    const jump = this.#jumps.check(wallMs, nowMs);
    if (jump === null || jump.isReturn || this.#held !== null) return;
    if (this.#env.clock.isWallFaked?.()) return;
    const isConfirmed = this.#hasPeerNear(jump.fromAtZeroMs, nowMs);
    const isKept =
      jump.byMs > 0
        ? isConfirmed && !this.#alarm
        : isConfirmed || (this.#isAlone() && !jump.leavesLead);
    if (!isKept) return;
    this.#held = { wallAtZeroMs: jump.fromAtZeroMs, untilMs: nowMs + CLOCK_JUMP_HOLD_MS };
  }

  #hasPeerNear(atZeroMs: number, nowMs: number): boolean {
    this.#forgetOld(nowMs);
    return [...this.#samples.values()].some(
      ({ wallAtZeroMs }) => Math.abs(wallAtZeroMs - atZeroMs) <= CLOCK_OFFSET_ALARM_MS,
    );
  }

  #forgetOld(nowMs: number): void {
    for (const [peer, { takenMs }] of this.#samples) {
      if (nowMs - takenMs > CLOCK_SAMPLE_LIFE_MS) this.#samples.delete(peer);
    }
  }

  #judge(): void {
    const offsetMs = this.offsetMs();
    if (offsetMs === null) return;
    const distanceMs = Math.abs(offsetMs);
    const alarm = distanceMs > (this.#alarm ? CLOCK_OFFSET_CLEAR_MS : CLOCK_OFFSET_ALARM_MS);
    const changes = alarm !== this.#alarm;
    this.#alarm = alarm;
    const { clock } = this.#env;
    const held = this.#held?.wallAtZeroMs;
    if (!alarm) {
      this.#trustedWallAtZeroMs = null;
      this.#held = null;
    } else if (this.givesWay) {
      this.#trustedWallAtZeroMs = offsetMs + clock.wallMs() - clock.monotonicMs();
    } else if (held !== undefined && this.#hasPeerNear(held, clock.monotonicMs())) {
      // The only peer agrees with this node's time from before the jump, so the local clock is the wrong one.
      this.#trustedWallAtZeroMs = held;
    }
    if (!changes) return;
    const fields = { offsetMs: Math.round(offsetMs), peers: this.#samples.size };
    if (!alarm) {
      this.#env.logger.info("clock-offset-over", fields);
      return;
    }
    this.#env.logger.warn("clock-offset", {
      ...fields,
      advice:
        "this node's clock is far from its peers' (positive: it is behind): check its time service. Other owners " +
        "coordinate puts where possible",
    });
  }
}
