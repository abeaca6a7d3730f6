/** Smaller arrays are cheap for the garbage collector. */
const WORTH_BYTES = 16_384;

/**
 * Frees a large array's off-heap memory immediately. V8 runs a full mark for every 64 MiB of such memory, which doubled
 * the CPU cost of large values, and JavaScriptCore lets it pile up. An array from a shared slab is left alone, because
 * it never takes up most of its buffer.
 *
 * REQUIRES: no code uses the array or another view of its buffer again, and no system call is reading or writing it.
 */
export function freeBytes(bytes: Uint8Array): void {
  if (bytes.length < WORTH_BYTES) return;
  const { buffer } = bytes;
  if ("transfer" in buffer && 4 * bytes.length > 3 * buffer.byteLength) buffer.transfer(0);
}
