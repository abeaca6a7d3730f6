import { joined } from "./value-parts.ts";

/** Reads a whole stream. Once it exceeds `bytesMax`, cancels it and returns null. */
export async function readAtMost(
  stream: ReadableStream<Uint8Array>,
  bytesMax: number,
  onBytes: () => void = () => undefined,
): Promise<Uint8Array | null> {
  const chunks: Uint8Array[] = [];
  const reader = stream.getReader();
  for (let bytes = 0; bytes <= bytesMax; ) {
    const { done, value } = await reader.read();
    if (done) return joined(chunks);
    onBytes();
    bytes += value.length;
    chunks.push(value);
  }
  // Not awaited: stdin would first finish its pending read.
  reader.cancel().catch(() => undefined);
  return null;
}
