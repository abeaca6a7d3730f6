import type { ParsedItem } from "../../../../src/import/formats/bulk-item.ts";
import { BulkSyntaxError, readUtf8 } from "../../../../src/import/formats/bulk-source.ts";
import { streamOf } from "../../../support/cli-platform.ts";

/** What a reader makes of a file: items with their value as text, and faults as messages. */
export async function parsed(
  read: (stream: AsyncGenerator<Uint8Array, void, void>) => AsyncIterable<ParsedItem>,
  file: string | Uint8Array,
  chunkBytes = 3,
): Promise<unknown[]> {
  const found: unknown[] = [];
  try {
    for await (const each of read(
      readUtf8(streamOf(new Uint8Array(Buffer.from(file)), chunkBytes)),
    )) {
      if (each.status === "fault") found.push(`line ${each.fault.raw?.line}: ${each.fault.reason}`);
      else {
        const { raw: _, value, ...rest } = each.item;
        found.push({ ...rest, value: Buffer.from(value, "base64").toString() });
      }
    }
  } catch (error) {
    if (!(error instanceof BulkSyntaxError)) throw error;
    found.push(error.message);
  }
  return found;
}
