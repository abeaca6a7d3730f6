/** What the previous release keeps of plain keys, and so what must hold while a cluster has its nodes or clients. */
import type { Call } from "../../support/applications/history.ts";
import { type Breach, judgeAfterFaults } from "../../support/applications/rules.ts";

/**
 * That release lets several conditional writes win, and its deletes leave siblings. But it keeps every write that
 * merges what it has read, unless the first writes of a key overlap: those have no context, and replace what is there.
 * REQUIRES: every `updateJson` had a `resolve`.
 */
export function judgeAsReleased(calls: readonly Call[]): Breach[] {
  const byKey = Map.groupBy(calls, ({ key }) => key);
  return judgeAfterFaults([...byKey.values()].flatMap(doubtFirstWrites));
}

/** Of one key. A write that began before the last of several first writes ended may be kept or not. */
function doubtFirstWrites(calls: readonly Call[]): readonly Call[] {
  const writes = calls.filter(({ kind }) => kind !== "read");
  // An update's write starts right after the end of its read.
  const beginningOf = ({ start, via }: Call): number =>
    calls.find((read) => read.kind === "read" && read.via === via && read.end === start - 1)
      ?.start ?? start;
  const firstEnd = Math.min(...writes.map(({ end }) => end));
  const first = writes.filter((write) => beginningOf(write) < firstEnd);
  if (first.length < 2) return calls;
  const lastEnd = Math.max(...first.map(({ end }) => end));
  return calls.map((call) =>
    call.kind === "append" && call.outcome === "acknowledged" && call.start < lastEnd
      ? { ...call, outcome: "unknown" }
      : call,
  );
}
