/** The part of a key's ledger that belongs to transactions. */
import type { Attempt, Decision, Intent, Pending } from "./attempt.ts";

/** An attempt that must not commit. */
export type Mark = Pick<Attempt, "id" | "stamp">;

export interface Traces {
  readonly intent: Intent | null;
  /** Oldest first. */
  readonly decisions: readonly Decision[];
  /** Lowest stamp first. */
  readonly marks: readonly Mark[];
  /** No attempt with this stamp or a lower one may commit. 0 for none. */
  readonly fence: number;
}

export const NO_TRACES: Traces = { intent: null, decisions: [], marks: [], fence: 0 };

/** Null if there is neither an intent nor a decision. */
export function pendingIn({ intent, decisions }: Traces): Pending | null {
  if (intent === null && decisions.length === 0) return null;
  return { holder: intent?.holder ?? null, decisions };
}

export function isAborted({ marks, fence }: Traces, { id, stamp }: Mark): boolean {
  return (fence > 0 && stamp <= fence) || marks.some((mark) => mark.id === id);
}

/** Afterwards, the attempt `isAborted`. */
export function withMark(traces: Traces, { id, stamp }: Mark, marksMax: number): Traces {
  if (isAborted(traces, { id, stamp })) return traces;
  const marks = [...traces.marks, { id, stamp }].sort((a, b) => a.stamp - b.stamp);
  const lastEvicted = marks[marks.length - marksMax - 1];
  if (lastEvicted === undefined) return { ...traces, marks };
  return withoutMarksUntil({ ...traces, marks }, lastEvicted.stamp);
}

/**
 * Replaces the marks up to this stamp by the fence. That is safe at any time, because the fence only refuses more. It
 * costs a live attempt with such a stamp another try.
 */
export function withoutMarksUntil(traces: Traces, stamp: number): Traces {
  const last = traces.marks.findLast((mark) => mark.stamp <= stamp);
  if (last === undefined) return traces;
  const fence = Math.max(traces.fence, last.stamp, 1);
  return { ...traces, marks: traces.marks.filter((mark) => mark.stamp > stamp), fence };
}
