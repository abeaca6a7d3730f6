/** Renders the events of a watch as server-sent events (api.md, "Watch"). */
import { base64Encode, concatBytes, utf8Encode } from "../../core/base/bytes.ts";
import { Memo } from "../../core/collections/memo.ts";
import type { KeyEvent, WatchEvent } from "../../replication/watch/events.ts";
import { metadataJson, servedContentType } from "./representation.ts";

/** Parsers ignore it. */
export const COMMENT = utf8Encode(":\n\n");
/** An empty id clears the reader's last one. */
const RESET = utf8Encode("event: reset\nid:\ndata: {}\n\n");

const encoded = new Memo<KeyEvent, Uint8Array>();

export function endEvent(problem: object): Uint8Array {
  return eventBytes("end", problem);
}

/** The result may be shared with other streams, and must not be changed. */
export function bytesOfEvents(events: readonly WatchEvent[]): Uint8Array {
  const parts = events.map(bytesOfEvent);
  return parts.length === 1 ? (parts[0] as Uint8Array) : concatBytes(...parts);
}

function bytesOfEvent(event: WatchEvent): Uint8Array {
  if (event.kind === "idle") return COMMENT;
  if (event.kind === "reset") return RESET;
  if (event.kind === "sync") {
    return utf8Encode(`event: sync\nid: ${event.id}\ndata: {"atMs":${event.atMs}}\n\n`);
  }
  const known = encoded.get(event);
  if (known !== undefined) return known;
  const bytes = encodeKeyEvent(event);
  encoded.set(event, bytes);
  return bytes;
}

/** JSON leaves out the fields that are undefined. */
function encodeKeyEvent(event: KeyEvent): Uint8Array {
  const { key, shown } = event;
  const revision = event.revision ?? undefined;
  if (shown === null)
    return eventBytes("delete", { key, revision, expired: event.isExpired || undefined });
  return eventBytes("put", {
    key,
    revision,
    etag: shown.etag,
    size: shown.valueBytes,
    contentType: servedContentType(shown.contentType),
    expiration: shown.expiresAtMs === 0 ? undefined : shown.expiresAtMs / 1000,
    metadata: shown.metadata === "" ? undefined : metadataJson(shown.metadata),
    siblings: shown.siblings,
    value: shown.value === null ? undefined : base64Encode(shown.value),
  });
}

function eventBytes(name: string, data: object): Uint8Array {
  return utf8Encode(`event: ${name}\ndata: ${JSON.stringify(data)}\n\n`);
}
