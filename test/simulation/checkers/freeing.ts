/**
 * The tombstone of a freed value is no write of a client. The other checkers take it for the value that it stands for,
 * so this one checks that it may be: it ranks the same among concurrent writes, and the value had long expired.
 */
import { EXPIRED_KEPT_MS, LARGE_VALUE_BYTES } from "../../../src/core/base/limits.ts";
import { covers } from "../../../src/core/records/context.ts";
import type { CausalRecord, Sibling } from "../../../src/core/records/version.ts";
import type { ClockBook } from "../clocks/clock-book.ts";
import type { KeyState } from "../key-state.ts";
import type { Ledger } from "../ledger.ts";
import type { SimOptions } from "../options.ts";
import { writtenDotOf } from "./dot-reuse.ts";
import type { Report } from "./report.ts";

interface World {
  readonly clocks: ClockBook;
  readonly ledger: Ledger;
  readonly options: SimOptions;
  readonly nowMs: number;
  readonly violate: Report;
  count(event: string): void;
}

/** Called whenever a node writes a record with such a tombstone. */
export function judgeFreed(
  world: World,
  key: KeyState,
  record: CausalRecord,
  tombstone: Sibling,
): void {
  const mint = key.dots.of(writtenDotOf(tombstone));
  if (mint === undefined) {
    world.violate("freeing", `${key.name} has the tombstone of a value that nobody wrote`);
    return;
  }
  const what = `the tombstone that frees op ${mint.op} of ${key.name}`;
  const value = mint.sibling;
  // A context may be compacted later. reaping.ts checks that.
  const isCovered = mint.isFreed || covers(record.context, mint.dot);
  for (const field of [
    "stamp",
    "expiresAtMs",
    "writeQuorum",
    "sloppy",
    "idempotencyKey",
  ] as const) {
    if (tombstone[field] !== value[field]) world.violate("freeing", `${what} has another ${field}`);
  }
  if (!isCovered || record.siblings.some((one) => key.dots.of(one.dot) === mint)) {
    world.violate("freeing", `${what} does not replace it`);
  }
  if (mint.isFreed) return;
  mint.isFreed = true;
  world.count("value freed");
  if (value.valueBytes > LARGE_VALUE_BYTES) world.count("large value freed");
  if (record.siblings.length > 1) world.count("value freed beside a sibling");
  const { clocks, ledger, options, nowMs } = world;
  const dueMs = value.expiresAtMs + (options.freeing?.keptMs ?? EXPIRED_KEPT_MS);
  const sentMs = clocks.wallAt(ledger.op(mint.op).startMs);
  if (clocks.isAhead(mint.op, dueMs, sentMs, clocks.wallAt(nowMs))) {
    world.violate("freeing", `${what} comes before the value has been expired for long enough`);
  }
}
