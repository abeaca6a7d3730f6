/** How long a put waits for a node before it sends the record to a fallback as well. */
import type { NodeId } from "../../core/base/ids.ts";
import {
  HEAVY_RECORD_BYTES,
  PIECE_WINDOW_MIN,
  VALUE_WRITE_WAIT_MS,
} from "../../core/base/limits.ts";
import { hasLargeValue } from "../../core/records/large-value.ts";
import { recordBytes } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { morePatienceMs } from "../messages/travel-time.ts";
import type { Needs } from "../replica/context.ts";
import { windowOf } from "../values/piece-messages.ts";

/** The time that a busy node takes to write one piece. */
const PIECE_WRITE_MS = 200;

type PatienceDeps = Needs<"membership" | "peerTimes" | "underWay">;

/** Times are monotonic. */
export interface Asking {
  readonly node: NodeId;
  readonly record: CausalRecord;
  readonly askedMs: number;
  /** The client's deadline. */
  readonly endMs: number;
}

/** How long the node may take to respond before a fallback gets the same record. */
export function putPatienceMs(r: PatienceDeps, { node, record, askedMs, endMs }: Asking): number {
  const leftMs = endMs - askedMs;
  const heavyMs =
    recordBytes(record) > HEAVY_RECORD_BYTES ? Math.min(r.peerTimes.heavyMs(node), leftMs / 2) : 0;
  return Math.max(r.peerTimes.patienceMs(node, leftMs), heavyMs) + morePatienceMs(record);
}

/** When the node counts as unresponsive. It does not while it fetches the record's large values. */
export function silentAtMs(r: PatienceDeps, asking: Asking): number {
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
