import { keptBytes } from "../base/slab.ts";
import { ByteWriter } from "../encoding/byte-writer.ts";
import type { CausalRecord } from "./version.ts";

/**
 * Identifies a record without its values: the context, plus each sibling's dot and value hash. Equal identities mean
 * equal records, because a dot has exactly one sibling. The hashes expose any violation of that invariant.
 */
export function recordIdentity(record: CausalRecord): Uint8Array {
  const writer = new ByteWriter(2 + record.context.length * 25 + record.siblings.length * 33);
  writer.varint(record.context.length);
  for (const entry of record.context) {
    writer.byteString(entry.actor);
    writer.varint(entry.epoch);
    writer.varint(entry.counter);
  }
  for (const { dot, valueHash } of record.siblings) {
    writer.byteString(dot.actor);
    writer.varint(dot.epoch);
    writer.varint(dot.counter);
    writer.u32(valueHash.hi);
    writer.u32(valueHash.lo);
  }
  // The result is cached for the record's lifetime.
  return keptBytes.copy(writer.finish());
}
