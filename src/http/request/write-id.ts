/** The Gyre-Write-Id header. It is parsed only when the service asks, which it never does in a plain namespace. */

import { invalid } from "../../service/refusal.ts";
import type { WriteId } from "../../service/resent-adds.ts";

export const WRITE_ID_HEADER = "gyre-write-id";

const WRITE_ID = /^([!-~]{1,48})\.(\d{1,15})\.(\d{1,15})$/;

/**
 * A batch may write one key several times, and each of these writes needs a receipt of its own. `earlier` counts the
 * operations on the key that come before this one. @throws Refusal
 */
export function parseWriteId(header: string | null, earlier = 0): WriteId | null {
  if (header === null) return null;
  const [, lane, sequence, issuedMs] = WRITE_ID.exec(header) ?? [];
  if (lane === undefined) {
    throw invalid(
      "Cannot read Gyre-Write-Id: want LANE.SEQUENCE.ISSUED, with a lane of 1 to 48 characters and two whole numbers",
    );
  }
  return {
    lane: earlier === 0 ? lane : `${lane} ${earlier}`,
    sequence: Number(sequence),
    issuedMs: Number(issuedMs),
  };
}
