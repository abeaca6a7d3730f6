/** Persists the newest member entries, so that a restarted node finds its peers without `--join`. */
import { decode, encode } from "@msgpack/msgpack";
import { DiskFullError } from "../../env/disk.ts";
import type { Env } from "../../env/env.ts";
import type { MetaStore } from "../../env/meta-store.ts";
import type { WireValue } from "../peers/wire/peer-channel.ts";
import { asFields } from "../peers/wire/wire-read.ts";
import { KNOWN_MEMBERS_MAX } from "./cluster-limits.ts";
import { decodeEntry, encodeEntry } from "./member-entry.ts";
import type { MemberList } from "./member-list.ts";

export const ADDRESS_BOOK = "members/known";

/** Addresses are only hints, so an unreadable book counts as empty. */
export function loadAddressBook(env: Env, meta: MetaStore, members: MemberList): void {
  const stored = meta.get(ADDRESS_BOOK);
  if (stored === undefined) return;
  try {
    const entries = asFields(decode(stored) as WireValue, "members", KNOWN_MEMBERS_MAX);
    const nowMs = env.clock.monotonicMs();
    for (const entry of entries.map(decodeEntry)) members.merge(entry, nowMs);
  } catch (error) {
    env.logger.error("address-book-unreadable", { error: String(error) });
  }
}

/**
 * Omits reports, which would be stale, and joining nodes, which will ask again. One that the layout has admitted will
 * not, even if its entry still says so. On a full disk it keeps the older book and does not throw.
 */
export function saveAddressBook(env: Env, meta: MetaStore, members: MemberList): void {
  const entries = [...members.others()]
    .map(({ entry }) => entry)
    .filter(({ id, wantsToJoin }) => !wantsToJoin || members.isKept(id));
  try {
    meta.set(ADDRESS_BOOK, encode(entries.map(({ report: _, ...entry }) => encodeEntry(entry))));
  } catch (error) {
    if (!(error instanceof DiskFullError)) throw error;
    env.logger.warn("address-book-not-saved", { reason: error.message });
  }
}
