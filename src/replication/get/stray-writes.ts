/**
 * Finds the writes of a key that may not have reached its owners yet: hints, and the orphaned rows of former owners.
 * They only ever move to the owners, and are dropped after they have arrived. So if all other nodes are asked first,
 * and all owners afterwards, no write can be missed.
 */
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { bothOf, minimumOf, type SessionDemand } from "../../core/records/session.ts";
import { ask } from "../messages/ask.ts";
import { STRAYS, type Strays } from "../messages/stray-message.ts";
import type { LocalRead, Needs } from "../replica/context.ts";
import { sideRowsIfHints, withHints } from "../replica/hint-rows.ts";
import type { Route } from "../routing/route.ts";
import { ownReadOr } from "./local-read.ts";

type Deps = LocalRead & Needs<"adoptRefusal" | "channel" | "self">;

const UNKNOWN: Strays = { isKnown: false, minimum: null };

/** Unlike a read, it does not wait for the disk: a row that is not durable yet only raises the minimum. */
export function localStrays(r: LocalRead, key: Key): Strays {
  if (!r.may.showRows) return UNKNOWN;
  const stored = r.store.read(key);
  if (stored.state === "unknown") return UNKNOWN;
  const row = stored.state === "record" ? stored.record : null;
  const { record } = withHints(row, 0, sideRowsIfHints(r.store, key));
  return { isKnown: true, minimum: record === null ? null : minimumOf(record) };
}

/** Adds the key's stray writes to the session's minimum. Null unless every node that could hold one has responded. */
export async function withStrays(
  r: Deps,
  { layout, owners }: Route,
  key: Key,
  session: SessionDemand,
  deadlineMs: number,
): Promise<SessionDemand | null> {
  const others = layout.document.members.filter(
    ({ id, role }) => role === "storage" && !owners.reads.includes(id),
  );
  const question = { layoutVersion: layout.version, key };
  const timeoutMs = deadlineMs - r.env.clock.monotonicMs();
  if (timeoutMs <= 0) return null;
  const straysAt = (node: NodeId): Strays | Promise<Strays | null> =>
    node === r.self
      ? ownReadOr(r, UNKNOWN, () => localStrays(r, key))
      : ask(r, node, STRAYS, question, { timeoutMs, queue: "batch" });
  let { minimum } = session;
  for (const strays of await Promise.all(others.map(({ id }) => straysAt(id)))) {
    if (strays?.isKnown !== true) return null;
    if (strays.minimum !== null) minimum = bothOf(minimum, strays.minimum);
  }
  return { ...session, minimum };
}
