/** Judges what a reader saw by what the writers did. All times are `performance.now()` of one process. */
import type { Violation } from "../checkers/violation.ts";

/** A state that a key has had, or may have had. */
export interface State {
  /** Null for absent. No other value occurs twice in a key's life. */
  readonly value: string | null;
  /** The key cannot have been in this state earlier. */
  readonly earliestMs: number;
  /** When a majority of its owners was known to have it, if ever. */
  ackedMs?: number;
}

/** By key, its states in order, beginning with UNWRITTEN. Null for a key whose writes have no order. */
export type Lives = Map<string, State[] | null>;

export const UNWRITTEN: State = { value: null, earliestMs: 0, ackedMs: 0 };

export type Observation =
  | { readonly atMs: number; readonly key: string; readonly value: string | null }
  /** A mark, and the time that it names. */
  | { readonly atMs: number; readonly syncedMs: number };

/**
 * Follows the reader through each key's life. An absence may be any of several states, and counts as the earliest that
 * fits. Reports only the first violation of a key.
 */
export function judgeObservations(lives: Lives, seen: readonly Observation[]): Violation[] {
  const positions = new Map<string, number>();
  const violations = new Map<string, Violation>();
  const report = (checker: string, key: string, text: string): void => {
    if (!violations.has(key)) violations.set(key, { checker, key, text });
  };
  const advance = (key: string, value: string | null, least: number, atMs: number): boolean => {
    const position = (lives.get(key) ?? []).findIndex(
      (state, at) => at >= least && state.value === value && state.earliestMs <= atMs,
    );
    if (position >= 0) positions.set(key, position);
    return position >= 0;
  };
  const judgeEvent = (key: string, value: string | null, atMs: number): void => {
    const life = lives.get(key);
    const position = positions.get(key) ?? 0;
    if (life === null || advance(key, value, position, atMs)) return;
    const isOld = life?.slice(0, position).some((state) => state.value === value);
    const text = `${value} at ${atMs.toFixed(0)} ms, after ${life?.[position]?.value}`;
    report(isOld ? "step back" : "never written", key, text);
  };
  const judgeMark = (key: string, life: State[], syncedMs: number, atMs: number): void => {
    const position = positions.get(key) ?? 0;
    const owed = life.findLastIndex(({ ackedMs }) => ackedMs !== undefined && ackedMs < syncedMs);
    const value = life[position]?.value ?? null;
    if (owed <= position || advance(key, value, owed, atMs)) return;
    const text = `${value} at a mark for ${syncedMs.toFixed(1)} ms, want ${JSON.stringify(life[owed])}`;
    report("mark", key, text);
  };
  for (const each of seen) {
    if ("key" in each) judgeEvent(each.key, each.value, each.atMs);
    else for (const [key, life] of lives) judgeMark(key, life ?? [], each.syncedMs, each.atMs);
  }
  return [...violations.values()];
}

export function judgeMap(
  store: ReadonlyMap<string, string>,
  map: ReadonlyMap<string, string>,
): Violation[] {
  return [...new Set([...store.keys(), ...map.keys()])]
    .filter((key) => store.get(key) !== map.get(key))
    .map((key) => ({ checker: "final map", key, text: `${map.get(key)}, want ${store.get(key)}` }));
}
