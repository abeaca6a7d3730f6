/** What Gyre promises about a node's time, given the clocks that it hears. It does not repeat the node's medians. */
import type { ExcuseName } from "../excuses.ts";

/** A node's own clock, or its last sample of a peer's. */
export interface HeardClock {
  /** How far it is from where skew and drift alone would put it. Positive if ahead, and 0 if it is right. */
  readonly wrongByMs: number;
  /** The round trip of a sample. */
  readonly widthMs: number;
}

/** What a node has heard from one node of a machine. */
export interface MachineSample extends HeardClock {
  /** When it expires. Infinity for the node's own clock. */
  readonly untilMs: number;
  /** It came from a process that had the machine's label. */
  readonly hasLabel: boolean;
}

/**
 * The votes of one labelled machine: its newest sample. A node may not know yet that a sample from before the label is
 * of this machine, so the worst case holds for those: each counts if it is wrong, and none adds a right vote.
 * REQUIRES: at least one sample.
 */
export function votesOfMachine<T extends MachineSample>(samples: readonly T[]): readonly T[] {
  const newest = samples
    .filter(({ hasLabel }) => hasLabel)
    .reduce<T | null>((a, b) => (a !== null && a.untilMs > b.untilMs ? a : b), null);
  const possible = samples.filter((one) => one === newest || !one.hasLabel);
  const widthMs = Math.max(...possible.map((one) => one.widthMs));
  const wrong = possible.filter(({ wrongByMs }) => wrongByMs !== 0);
  return (wrong.length > 0 ? wrong : possible.slice(0, 1)).map((one) => ({ ...one, widthMs }));
}

/** How far a node's time can be from the true time, both ways: the time that ends a TTL, and the one that starts it. */
export interface TimeErrors {
  readonly endAheadMs: number;
  readonly endBehindMs: number;
  readonly startAheadMs: number;
  readonly startBehindMs: number;
}

/** Errors beyond those of the right clocks. */
export interface Deviation {
  /** What the promise allows: the longest round trip. With right clocks only, it can make an expiry only late. */
  readonly promised: TimeErrors;
  /** The limit that allows more, and how much. */
  readonly excuse: ExcuseName | null;
  readonly excused: TimeErrors;
}

/** Round trips are rounded up to this, so that a node's deviation rarely changes. */
const WIDTH_STEP_MS = 20;

/** `wasMisled`: most clocks were wrong, and most have not been right since. An even split may then follow the wrong ones. */
export function deviationOf(heard: readonly HeardClock[], wasMisled: boolean): Deviation {
  const wrong = heard.map(({ wrongByMs }) => wrongByMs).filter((ms) => ms !== 0);
  const widestMs = Math.max(...heard.map(({ widthMs }) => widthMs));
  const lateMs = Math.ceil(widestMs / WIDTH_STEP_MS) * WIDTH_STEP_MS;
  const earlyMs = wrong.length > 0 ? lateMs : 0;
  const promised = {
    endAheadMs: earlyMs,
    endBehindMs: lateMs,
    startAheadMs: lateMs,
    startBehindMs: earlyMs,
  };
  if (2 * wrong.length < heard.length) return { promised, excuse: null, excused: promised };
  const aheadMs = lateMs + Math.max(0, ...wrong);
  const behindMs = lateMs - Math.min(0, ...wrong);
  const late = { ...promised, endBehindMs: behindMs, startAheadMs: aheadMs };
  if (2 * wrong.length === heard.length && !wasMisled)
    return { promised, excuse: "clocks evenly split", excused: late };
  return {
    promised,
    excuse: heard.length === 1 ? "no other clock" : "most clocks wrong",
    excused: { ...late, endAheadMs: aheadMs, startBehindMs: behindMs },
  };
}

/** A single node whose clock has been set back may use any of these times. REQUIRES: one of them is wrong. */
export function aloneAmong(times: readonly HeardClock[]): Deviation {
  const wrong = times.filter(({ wrongByMs }) => wrongByMs !== 0);
  return { ...deviationOf(wrong, true), excuse: "no other clock" };
}
