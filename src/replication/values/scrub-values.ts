import type { Key } from "../../core/base/key.ts";
import { PIECE_BYTES } from "../../core/base/limits.ts";
import { largeValueOf } from "../../core/records/large-value.ts";
import { DamagedValueError } from "../../storage/contract/large-values.ts";
import type { RecordStore } from "../../storage/contract/record-store.ts";

/** Reads a row's large values. As on any read, a damaged value marks the row unknown. */
export async function scrubValues(
  store: Pick<RecordStore, "read" | "values">,
  key: Key,
): Promise<void> {
  const found = store.read(key);
  const siblings = found.state === "record" ? found.record.siblings : [];
  const held = siblings.flatMap((sibling) => {
    const value = largeValueOf(sibling);
    if (value === null) return [];
    return [{ value, valueBytes: sibling.valueBytes, release: store.values.hold(value) }];
  });
  try {
    for (const { value, valueBytes } of held) {
      for (let at = 0; at < valueBytes; at += PIECE_BYTES) {
        await store.values.read(value, at, PIECE_BYTES, "scrub");
      }
    }
  } catch (error) {
    if (!(error instanceof DamagedValueError)) throw error;
  } finally {
    for (const { release } of held) release();
  }
}
