/** Gets a write through to a key that has more writers at once than it has room for receipts. */

import type { CallOptions } from "../contract/types.ts";
import { isOwnGyreError } from "../operations/own-errors.ts";
import type { Call } from "./algorithm.ts";

/**
 * Such a key takes about 1,024 writes of one issue time, and refuses the others without effect. The client dates them
 * again only a few times, which a large burst uses up. This goes on while the call has time for another.
 */
export async function outlastCrowd<T>(
  call: Call,
  write: (options: CallOptions) => Promise<T>,
): Promise<T> {
  for (;;) {
    try {
      return await write(call("write"));
    } catch (error) {
      const isCrowded =
        isOwnGyreError(error, call()) && error.code === "receipt_dropped" && !error.indeterminate;
      // With `contended`, the client has found that another attempt would not be answered in time.
      if (!isCrowded || error.contended || (call().timeoutMs ?? 0) <= 1) throw error;
    }
  }
}
