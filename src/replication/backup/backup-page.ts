/** One page of a full backup: the merged records of a window of the ring, and what may be missing from them. */
import { base64UrlDecode, base64UrlEncode } from "../../core/base/bytes.ts";
import { RING_POSITIONS } from "../../core/base/key.ts";
import { orNull } from "../../core/base/or-null.ts";
import type { PositionCursor } from "../../env/disk.ts";
import { ROW_KEY_BYTES_MAX } from "./backup-messages.ts";
import { gatherPage } from "./gather-page.ts";
import {
  type BackupPageOutcome,
  type Deps,
  mergePage,
  shardGaps,
  underLayout,
} from "./merge-page.ts";

const FIRST_WIDTH = RING_POSITIONS / 256;
/** A window is sized to use this share of the nodes' limits, because rows beyond the earliest end are read again. */
const USED_PERCENT = 75;
const WIDTH_GROWTH_MAX = 8;

interface Cursor {
  readonly after: PositionCursor;
  /** Of the next window, in ring positions. */
  readonly width: number;
}

/** A cursor is a ring position, so it is valid on every node, under every layout, and for any time. */
export async function backupPage(r: Deps, text: string | null): Promise<BackupPageOutcome> {
  const cursor = text === null ? { after: before(0), width: FIRST_WIDTH } : readCursor(text);
  if (cursor === null) return { status: "bad-cursor" };
  const to = Math.min(RING_POSITIONS, cursor.after.position + cursor.width);
  return await underLayout(r, async (layout) => {
    const gathered = await gatherPage(r, layout, cursor.after, to);
    const merged = await mergePage(r, layout, gathered);
    if (merged === null) return null;
    const after = merged.end ?? before(to);
    const width = nextWidth(after.position - cursor.after.position, gathered.usedPercent);
    return {
      status: "ok",
      entries: merged.entries,
      cursor: after.position < RING_POSITIONS ? writeCursor({ after, width }) : null,
      progress: after.position / RING_POSITIONS,
      gaps: [...shardGaps(layout, gathered, cursor.after.position, after.position), ...merged.gaps],
      incomplete: merged.incomplete,
    };
  });
}

/** Sorts before every row at this position, since namespace ids begin at 1. */
function before(position: number): PositionCursor {
  return { position, namespace: 0, keyBytes: new Uint8Array(0) };
}

function nextWidth(covered: number, usedPercent: number): number {
  const growth = Math.min(WIDTH_GROWTH_MAX, USED_PERCENT / Math.max(1, usedPercent));
  return Math.min(RING_POSITIONS, Math.max(1, Math.floor(covered * growth)));
}

function writeCursor({ after, width }: Cursor): string {
  return `${after.position}.${after.namespace}.${base64UrlEncode(after.keyBytes)}.${width}`;
}

function readCursor(text: string): Cursor | null {
  const match = /^(\d{1,16})\.(\d{1,15})\.([\w-]*)\.([1-9]\d{0,15})$/.exec(text);
  const keyBytes = orNull(() => base64UrlDecode(match?.[3] ?? ""));
  if (match === null || keyBytes === null || keyBytes.length > ROW_KEY_BYTES_MAX) return null;
  const after = { position: Number(match[1]), namespace: Number(match[2]), keyBytes };
  return after.position < RING_POSITIONS ? { after, width: Number(match[4]) } : null;
}
