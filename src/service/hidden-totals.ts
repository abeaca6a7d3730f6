/**
 * Hides a counter's total from a token that may list its key but not read it. The total is part of the counter's ETag,
 * and its size is the number of digits.
 */
import { mayUseKey, type Permit } from "../core/access/permit.ts";
import { bytesToHex, utf8Encode } from "../core/base/bytes.ts";
import { Memo } from "../core/collections/memo.ts";
import type { NamespaceEntry } from "../core/layout/layout.ts";
import type { ListedKey } from "../replication/replica/requests.ts";
import type { KeyEvent, WatchEvent } from "../replication/watch/events.ts";
import type { ServiceParts } from "./parts.ts";

const ETAG_BYTES = 16;

/** Watchers share an event, and so its hidden form. */
const hidden = new Memo<KeyEvent, KeyEvent>();

function isHidden(permit: Permit, { kind, name }: NamespaceEntry, key: string): boolean {
  return kind === "counters" && !mayUseKey(permit, "read", name, key);
}

export function visibleKey(permit: Permit, namespace: NamespaceEntry, key: ListedKey): ListedKey {
  return isHidden(permit, namespace, key.name) ? { ...key, valueBytes: 0 } : key;
}

/**
 * The substitute ETag is the same on every node. It is a MAC, because a plain hash of a total could be guessed. It
 * covers the key and the time of the last write, so that equal totals cannot be recognized either.
 */
export function visibleEvent(
  { env, keyring }: Pick<ServiceParts, "env" | "keyring">,
  permit: Permit,
  namespace: NamespaceEntry,
  event: WatchEvent,
): WatchEvent {
  if (event.kind !== "key" || event.shown === null) return event;
  if (!isHidden(permit, namespace, event.key)) return event;
  const known = hidden.get(event);
  if (known !== undefined) return known;
  const { key, shown } = event;
  const state = utf8Encode(JSON.stringify([namespace.id, key, shown.stamp, shown.etag]));
  const mac = env.crypto.hmacSha256(keyring.active("etag").key, state);
  const etag = `"${bytesToHex(mac.subarray(0, ETAG_BYTES))}"`;
  const made = { ...event, shown: { ...shown, etag, valueBytes: 0, value: null } };
  hidden.set(event, made);
  return made;
}
