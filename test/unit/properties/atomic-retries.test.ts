/** However writes are repeated and cut into batches, an atomic key acts like a variable that each changes once. */
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import type { AtomicResult, AtomicWrite } from "../../../src/core/atomic/apply.ts";
import { TERM_STEPS } from "../../../src/core/atomic/columns.ts";
import { utf8Decode } from "../../../src/core/base/bytes.ts";
import { RECEIPTS_MAX } from "../../../src/core/base/limits.ts";
import { AtomicKey, addOf, putOf, retryOf, START_MS, writeOf } from "../../support/atomic-key.ts";

const small = fc.integer({ min: -5, max: 5 });
const changes = fc.oneof(
  small.map((number) => putOf(`${number}`)),
  fc.tuple(small, small, small).map(([by, min, max]) => addOf(by, { min: min - 5, max: max + 5 })),
  fc.constantFrom<AtomicWrite["change"]>(
    { op: "delete" },
    { op: "take" },
    { op: "touch", expiresAtMs: 0 },
  ),
);
const writes = fc
  .tuple(changes, fc.boolean())
  .map(([change, isCreate]) => writeOf(change, { ifNoneMatch: isCreate ? { any: true } : null }));

/** The next value, and the result as `summaryOf` writes it. */
function step(was: number | null, { change, ifNoneMatch }: AtomicWrite): [number | null, string] {
  if (ifNoneMatch !== null && was !== null) return [was, "precondition-failed"];
  if (change.op === "put" || change.op === "restore")
    return [Number(utf8Decode(change.value)), "written"];
  if (change.op === "delete") return [null, "written"];
  if (change.op === "add") {
    const sum = (was ?? 0) + change.by;
    const fits = sum >= (change.min as number) && sum <= (change.max as number);
    return fits ? [sum, `added ${sum}`] : [was, `out-of-range ${was ?? 0}`];
  }
  if (was === null) return [null, "absent"];
  return change.op === "take" ? [null, `taken ${was}`] : [was, "touched"];
}

function summaryOf(result: AtomicResult): string {
  if (result.status === "taken") return `taken ${utf8Decode(result.value)}`;
  return "value" in result ? `${result.status} ${result.value}` : result.status;
}

test("each write acts once, on the value before it, and every repeat gets its result", async () => {
  const batches = fc.array(
    fc.record({ picks: fc.array(fc.nat()), driftMs: small, isNewTerm: fc.boolean() }),
    { size: "medium", maxLength: 20 },
  );
  const property = fc.property(
    fc.array(writes, { minLength: 15, maxLength: 30 }),
    batches,
    (all, schedule) => {
      const key = new AtomicKey();
      const known = new Map<AtomicWrite, AtomicResult>();
      let value: number | null = null;
      let revision = 0;
      for (const { picks, driftMs, isNewTerm } of schedule) {
        key.nowMs += driftMs * 1_000;
        key.ballot += isNewTerm ? TERM_STEPS : 0;
        const batch = picks.map((pick) => all[pick % all.length] as AtomicWrite);
        for (const [index, result] of key.batch(batch).entries()) {
          const write = batch[index] as AtomicWrite;
          expect(result).toEqual(known.get(write) ?? result);
          if (known.has(write)) continue;
          known.set(write, result);
          const [next, summary] = step(value, write);
          value = next;
          expect(summaryOf(result)).toBe(summary);
          if (!("revision" in result)) continue;
          expect(result.revision).toBeGreaterThan(revision);
          revision = result.revision;
        }
        expect(key.text()).toBe(value === null ? null : `${value}`);
      }
    },
  );
  await fc.assert(property);
});

test("whatever the clients' clocks, no add counts twice, and one that is sent again as told counts", async () => {
  const offsets = fc.array(fc.constantFrom(0, 0, -3, 3, -4_000, 4_000, -1e9, 1e9), {
    minLength: 1,
  });
  const property = fc.property(offsets, (offsetsMs) => {
    const key = new AtomicKey();
    const sent: AtomicWrite[] = [];
    for (let burst = 0; burst < 3; burst++) {
      key.nowMs = START_MS + burst * 1_000;
      const batch = Array.from({ length: RECEIPTS_MAX / 2 + 100 }, (_, index) => {
        const issuedMs = key.nowMs + index + (offsetsMs[index % offsetsMs.length] as number);
        return writeOf(addOf(1), { retry: retryOf({ issuedMs }) });
      });
      const results = key.batch(batch);
      const accepted = batch.filter((_, index) => results[index]?.status === "added");
      sent.push(...accepted);
      const [refusal] = key.batch([writeOf(addOf(0), { retry: retryOf({ issuedMs: 0 }) })]);
      if (refusal?.status !== "receipt-dropped") continue;
      const again = writeOf(addOf(1), { retry: retryOf({ issuedMs: refusal.horizonMs + 1 }) });
      expect(key.run(again).status).toBe("added");
      sent.push(again);
    }
    key.batch(sent);
    expect(key.text()).toBe(`${sent.length}`);
  });
  await fc.assert(property, { numRuns: 8 });
});
