/** The time that retention counts back from. One clock that is far ahead must not make every backup old. */
import { isoTime } from "../../program/text/output.ts";

/** Clocks that differ by more are reported. They are read a few requests apart. */
const DISAGREEMENT_MS = 5 * 60_000;

/** Undefined if that clock is not known. */
export interface Clocks {
  readonly machine: number;
  readonly cluster: number | undefined;
  readonly bucket: number | undefined;
}

export interface Earliest {
  readonly nowMs: number;
  /** Null if the clocks agree. */
  readonly disagreement: string | null;
}

export function earliestOf(clocks: Clocks): Earliest {
  const known = (["machine", "cluster", "bucket"] as const).flatMap((name) => {
    const atMs = clocks[name];
    return atMs === undefined ? [] : [{ name, atMs }];
  });
  const times = known.map(({ atMs }) => atMs);
  const nowMs = Math.floor(Math.min(...times));
  if (Math.max(...times) - nowMs <= DISAGREEMENT_MS) return { nowMs, disagreement: null };
  const readings = known.map(({ name, atMs }) => `the ${name} has ${isoTime(atMs)}`).join(", ");
  return {
    nowMs,
    disagreement: `the clocks disagree: ${readings}. --keep counts back from the earliest. Correct the wrong one`,
  };
}
