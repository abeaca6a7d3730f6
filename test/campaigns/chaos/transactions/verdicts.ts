/**
 * Judges transactions by the final values. Each write of a record required the value that it replaced, so the final
 * value leads back through all writes that took effect, and through no other. That also settles the transactions whose
 * client never learned the outcome.
 */
import type { Violation } from "../checkers/violation.ts";
import {
  judgeObservations,
  type State as LifeState,
  type Lives,
  type Observation,
  UNWRITTEN,
} from "../watch/verdicts.ts";
import type { State, Value } from "./groups.ts";

/** A transaction, or a write of one key. All times are `performance.now()` of one process. */
export interface Sent {
  readonly id: string;
  readonly beganMs: number;
  /** By key, the values that it stores. */
  readonly values: Readonly<Record<string, string>>;
  /** For each record that it writes, the value that it requires. Null for none. */
  readonly replaces: Readonly<Record<string, string | null>>;
  outcome: "unknown" | "refused" | "committed";
  ackedMs?: number;
}

/** A get of one key or of several. */
export interface Read {
  readonly beganMs: number;
  readonly endedMs: number;
  readonly values: readonly (readonly [key: string, value: string | undefined])[];
}

export class Verdicts {
  readonly violations: Violation[] = [];
  /** The ids of the transactions that took effect. */
  readonly applied = new Set<string>();
  readonly #sent: ReadonlyMap<string, Sent>;
  readonly #lives: Lives = new Map();

  /** `final` has all keys. */
  constructor(sent: ReadonlyMap<string, Sent>, records: ReadonlySet<string>, final: State) {
    this.#sent = sent;
    const writers = new Map([...records].map((key) => [key, this.#writersOf(key, final.get(key))]));
    for (const key of final.keys()) {
      const states = writers.get(key)?.map((writer) => stateOf(writer, key));
      this.#lives.set(key, states === undefined ? null : [UNWRITTEN, ...states]);
    }
    for (const each of sent.values()) {
      const keys = Object.keys(each.replaces);
      const written = keys.filter((key) => writers.get(key)?.includes(each));
      // A write of one index entry replaces no record, so only its client can tell.
      if (keys.length === 0 ? each.outcome !== "refused" : written.length > 0)
        this.applied.add(each.id);
      if (written.length > 0 && written.length < keys.length)
        this.#report("atomicity", each.id, `wrote ${written.join()} of ${keys.join()}`);
      if (each.outcome === "committed" && !this.applied.has(each.id))
        this.#report("lost", each.id, `acknowledged, but ${keys.join()} never had it`);
      if (each.outcome === "refused" && written.length > 0)
        this.#report("refused", each.id, `refused, but wrote ${written.join()}`);
    }
  }

  /** A read shows only committed values, and every write that was acknowledged before it began. */
  judgeRead({ beganMs, endedMs, values }: Read): void {
    const seen = values.map(([key, value]) => ({ atMs: endedMs, key, value: value ?? null }));
    const keys = values.map(([key]) => key);
    this.#judge("get", keys, [...seen, { atMs: endedMs, syncedMs: beganMs }]);
  }

  /** A watch shows only committed values, in their order, and its marks are true. */
  judgeWatch(name: string, prefix: string, seen: readonly Observation[]): void {
    const keys = [...this.#lives.keys()].filter((key) => key.startsWith(prefix));
    this.#judge(name, keys, seen);
  }

  #judge(reader: string, keys: readonly string[], seen: readonly Observation[]): void {
    for (const each of seen) {
      if (!("key" in each) || each.value === null) continue;
      const { by } = JSON.parse(each.value) as Value;
      if (by !== undefined && !this.applied.has(by))
        this.#report("uncommitted", `${reader} ${each.key}`, each.value);
    }
    const lives = new Map(keys.map((key) => [key, this.#lives.get(key) ?? null]));
    for (const { checker, key, text } of judgeObservations(lives, seen))
      this.#report(checker, `${reader} ${key}`, text);
  }

  /** Oldest first. */
  #writersOf(key: string, final: string | undefined): Sent[] {
    const writers: Sent[] = [];
    for (let value = final ?? null; value !== null;) {
      const writer = this.#sent.get((JSON.parse(value) as Value).by ?? "");
      if (writer?.values[key] !== value) {
        this.#report("never written", key, value);
        break;
      }
      writers.push(writer);
      value = writer.replaces[key] ?? null;
    }
    return writers.reverse();
  }

  #report(checker: string, key: string, text: string): void {
    this.violations.push({ checker, key, text });
  }
}

function stateOf({ values, beganMs, ackedMs }: Sent, key: string): LifeState {
  const state = { value: values[key] ?? null, earliestMs: beganMs };
  return ackedMs === undefined ? state : { ...state, ackedMs };
}
