import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { covers } from "../../../../src/core/records/context.ts";
import { EMPTY_RECORD, holds, isLive, mergeRecords } from "../../../../src/core/records/record.ts";
import {
  decideRestored as decideAt,
  type OwnerReport,
} from "../../../../src/core/records/restored.ts";
import type { CausalRecord, Dot, Sibling } from "../../../../src/core/records/version.ts";
import { arbitraryRecord, dotOf, siblingOf, tombstoneOf } from "../../../support/arbitraries.ts";

function record(context: readonly Dot[], ...siblings: readonly Sibling[]): CausalRecord {
  return { context, siblings };
}

function owner(
  record: CausalRecord | null,
  horizon = 0,
  restored: CausalRecord | null = null,
): OwnerReport {
  return { record, horizon, restored };
}

const NOW_MS = 1_000;

function decideRestored(row: CausalRecord, heard: readonly OwnerReport[]) {
  return decideAt(row, heard, NOW_MS);
}

const dot = dotOf(1, 0, 1);
const value = siblingOf(dot, { stamp: 100 });
const row = record([dot], value);

describe("a restored row", () => {
  test("of a key that was deleted and reaped since the backup goes to the quarantine", () => {
    expect(decideRestored(row, [owner(null, 150), owner(null, 150)]).fate).toBe("quarantine");
  });

  test("in which all is deleted or expired, and was reaped since, is dropped: there is nothing to put back", () => {
    const deleted = tombstoneOf(dot, { stamp: 100 });
    const expired = siblingOf(dotOf(2, 0, 1), { stamp: 120, expiresAtMs: NOW_MS });
    const dead = record([dot, expired.dot], deleted, expired);
    expect(decideRestored(dead, [owner(null, 150), owner(null, 0)]).fate).toBe("drop");
    // What it had replaced stays replaced.
    const young = siblingOf(dotOf(3, 0, 1), { stamp: 300 });
    const withYoung = record([dot, young.dot], deleted, young);
    expect(decideRestored(withYoung, [owner(null, 150)])).toEqual({
      fate: "merge",
      record: record([dot, young.dot], young),
    });
  });

  test("that is a tombstone is merged if an owner still holds the deleted value: it was never reaped", () => {
    const deleted = tombstoneOf(dotOf(2, 0, 1), { stamp: 140 });
    const dead = record([dot, deleted.dot], deleted);
    expect(decideRestored(dead, [owner(row, 150), owner(null, 150)])).toEqual({
      fate: "merge",
      record: dead,
    });
  });

  test("is not served just because one owner does not know of the reap", () => {
    expect(decideRestored(row, [owner(null, 0), owner(null, 150)]).fate).toBe("quarantine");
  });

  test("that no owner has, above every horizon, is merged unchanged", () => {
    expect(decideRestored(row, [owner(null, 99), owner(null, 0)])).toEqual({
      fate: "merge",
      record: row,
    });
  });

  test("that an owner has seen replaced is dropped, whoever else still holds it", () => {
    const deleted = record([dot, dotOf(2, 0, 1)], tombstoneOf(dotOf(2, 0, 1), { stamp: 200 }));
    expect(decideRestored(row, [owner(null, 150), owner(deleted, 150)]).fate).toBe("drop");
    expect(decideRestored(row, [owner(row, 150), owner(deleted, 150)]).fate).toBe("drop");
  });

  test("that an owner holds is merged, however old: it is live, and adds a copy", () => {
    expect(decideRestored(row, [owner(row, 150), owner(null, 150)])).toEqual({
      fate: "merge",
      record: row,
    });
  });

  test("of a sole owner is merged: no other node could have reaped it", () => {
    expect(decideRestored(row, [])).toEqual({ fate: "merge", record: row });
  });

  test("with one possibly reaped sibling is quarantined whole: its context would delete that sibling's other copies", () => {
    const young = siblingOf(dotOf(2, 0, 1), { stamp: 300 });
    const both = record([dot, young.dot], value, young);
    expect(decideRestored(both, [owner(null, 150)]).fate).toBe("quarantine");
  });

  test("of two siblings of which an owner has seen one replaced is merged without that one", () => {
    const other = siblingOf(dotOf(2, 0, 1), { stamp: 300 });
    const both = record([dot, other.dot], value, other);
    const newer = tombstoneOf(dotOf(3, 0, 1), { stamp: 200 });
    expect(decideRestored(both, [owner(record([dot, newer.dot], newer)), owner(row)])).toEqual({
      fate: "merge",
      record: record([dot, other.dot], other),
    });
  });

  test("merged, deletes no sibling that another owner holds", () => {
    const held = siblingOf(dotOf(2, 0, 1), { stamp: 300 });
    const both = record([dot, held.dot], value, held);
    const other = record([held.dot], held);
    const decided = decideRestored(both, [owner(other, 50)]);
    expect(decided.fate).toBe("merge");
    const merged = decided.fate === "merge" ? mergeRecords(other, decided.record) : EMPTY_RECORD;
    expect(merged.siblings.map(({ dot: d }) => d)).toEqual([dot, held.dot]);
  });

  test("is merged when all owners were restored from the same night, whatever had been reaped by then", () => {
    const restored = owner(null, 150, row);
    expect(decideRestored(row, [restored, restored]).fate).toBe("merge");
    // A later backup, in which it is gone, does not vouch for it.
    expect(decideRestored(row, [restored, owner(null, 150, null)]).fate).toBe("quarantine");
    const deleted = record([dot, dotOf(2, 0, 1)], tombstoneOf(dotOf(2, 0, 1), { stamp: 140 }));
    expect(decideRestored(row, [restored, owner(null, 150, deleted)]).fate).toBe("quarantine");
  });

  test("never loses a held sibling or revives a reaped one, for any records and horizons", async () => {
    const heards = fc.array(fc.tuple(fc.option(arbitraryRecord), fc.integer({ min: 0, max: 8 })), {
      maxLength: 3,
    });
    const base = 1_700_000_000_000_000;
    await fc.assert(
      fc.property(arbitraryRecord, heards, (restored, all) => {
        const owners = all.map(([held, h]) => owner(held, h === 0 ? 0 : base + h));
        const decided = decideRestored(restored, owners);
        const known = (s: Sibling) =>
          all.some(([held]) => held !== null && covers(held.context, s.dot));
        const horizon = Math.max(0, ...owners.map((o) => o.horizon));
        const isReplacing = all.some(([held]) =>
          held?.siblings.some((s) => covers(restored.context, s.dot) && !holds(restored, s)),
        );
        const isForgotten = (s: Sibling) =>
          !known(s) && s.stamp <= horizon && !isLive(s, NOW_MS) && !isReplacing;
        if (decided.fate === "drop") {
          const gone = (s: Sibling) =>
            all.some(([held]) => held !== null && covers(held.context, s.dot) && !holds(held, s));
          expect(restored.siblings.every((s) => gone(s) || isForgotten(s))).toBe(true);
        }
        if (decided.fate === "quarantine") {
          expect(restored.siblings.some((s) => !known(s) && s.stamp <= horizon)).toBe(true);
        }
        if (decided.fate !== "merge") return;
        for (const sibling of decided.record.siblings) {
          const isHarmless = isReplacing && !isLive(sibling, NOW_MS);
          expect(known(sibling) || sibling.stamp > horizon || isHarmless).toBe(true);
        }
        // Nothing that was only in the backup is lost by the merge, and nothing that an owner alone holds.
        for (const sibling of restored.siblings) {
          if (!known(sibling)) expect(holds(decided.record, sibling)).toBe(!isForgotten(sibling));
        }
        for (const [held] of all) {
          if (held === null) continue;
          for (const sibling of held.siblings) {
            if (!holds(restored, sibling)) continue;
            const replaced = all.some(
              ([other]) =>
                other !== null && covers(other.context, sibling.dot) && !holds(other, sibling),
            );
            expect(holds(decided.record, sibling)).toBe(!replaced);
          }
        }
      }),
      { numRuns: 1_000 },
    );
  });
});
