/** How long a put waits for a node before it gives the same record to a fallback. */
import type { NodeId } from "../../core/base/ids.ts";
import { PIECE_WINDOW_MIN, VALUE_WRITE_WAIT_MS } from "../../core/base/limits.ts";
import { hasLargeValue } from "../../core/records/large-value.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { morePatienceMs } from "../messages/travel-time.ts";
import type { Needs } from "../replica/context.ts";
import { windowOf } from "../values/piece-messages.ts";

type Deps = Needs<"membership" | "patienceMs" | "underWay">;

/** The time that a busy node takes to write one piece. */
const PIECE_WRITE_MS = 200;

/** Times are monotonic. */
export interface Asking {
  readonly node: NodeId;
  readonly record: CausalRecord;
  readonly askedMs: number;
  /** The client's deadline. */
  readonly endMs: number;
}

/** How long the node may take to respond. */
export function putPatienceMs(r: Deps, { node, record, askedMs, endMs }: Asking): number {
  return r.patienceMs(node, endMs - askedMs) + morePatienceMs(record);
}

/** When the node counts as unresponsive. It does not while it fetches the record's large values. */
export function silentAtMs(r: Deps, asking: Asking): number {
  const { node, record, askedMs, endMs } = asking;
  const patienceMs = putPatienceMs(r, asking);
  if (!hasLargeValue(record)) return askedMs + patienceMs;
  const fetchedMs = r.underWay.fetchedMs(node, record);
  const bufferedMs = (windowOf(r, node) - PIECE_WINDOW_MIN) * PIECE_WRITE_MS;
  // It may be writing the values or fetching those of earlier puts. Or its disk hangs, so a fallback keeps half the
  // time.
  const busyMs = Math.max(
    fetchedMs + VALUE_WRITE_WAIT_MS + bufferedMs,
    r.underWay.fetchedAnyMs(node) + patienceMs,
  );
  const halfMs = (askedMs + endMs) / 2;
  return Math.max(Math.max(askedMs, fetchedMs) + patienceMs, Math.min(busyMs, halfMs));
}
