/** Reads the access control state from a restored backup. */
import { decode } from "@msgpack/msgpack";
import { OPENNESS_META, OPENNESS_OPEN, TOKEN_META } from "../cluster/access/access-store.ts";
import { decodeContent, decodeRow } from "../cluster/access/token-row.ts";
import { DOCUMENT } from "../cluster/layout/layout-store.ts";
import { base64Decode, equalBytes } from "../core/base/bytes.ts";
import { orNull } from "../core/base/or-null.ts";
import type { RestoredMeta } from "../storage/directory/restore.ts";

export interface RestoredAccess {
  /** Requests need no token on a node that listens on loopback. */
  readonly isOpen: boolean;
  /** Tokens that are neither revoked nor expired according to the backup. */
  readonly validTokens: readonly { readonly id: string; readonly name: string }[];
}

export function accessIn(found: RestoredMeta, nowMs: number): RestoredAccess {
  const validTokens = found.names(TOKEN_META).flatMap((name) => {
    const stored = found.get(name);
    if (stored === undefined) return [];
    const row = decodeRow(decode(stored) as Parameters<typeof decodeRow>[0]);
    const { name: called, expiresAtMs } = decodeContent(row.body);
    const isOver = expiresAtMs !== 0 && expiresAtMs <= nowMs;
    return row.isRevoked || isOver ? [] : [{ id: row.id, name: called }];
  });
  const openness = found.get(OPENNESS_META);
  const isOpen =
    isReleased(found) || (openness !== undefined && equalBytes(openness, OPENNESS_OPEN));
  return { isOpen, validTokens };
}

/** The names in the grants of a cluster backup's token, apart from those that have ended. None if it is malformed. */
export function grantedNamespaces(base64Body: string): string[] {
  const grants = orNull(() => decodeContent(base64Decode(base64Body)))?.grants ?? [];
  return grants.flatMap(({ namespace, isVoid }) => (isVoid === true ? [] : (namespace ?? [])));
}

/** Backups of 0.1.0 come from open clusters. Record that, since the restored node cannot detect their version. */
export function openIfReleased(found: RestoredMeta): ReadonlyMap<string, Uint8Array> {
  return new Map(isReleased(found) ? [[OPENNESS_META, OPENNESS_OPEN]] : []);
}

function isReleased(found: RestoredMeta): boolean {
  return found.get(OPENNESS_META) === undefined && found.get(DOCUMENT) !== undefined;
}
