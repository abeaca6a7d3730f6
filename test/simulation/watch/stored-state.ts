/** What a get would show, taken from a disk so that no read repairs anything. REQUIRES: the owners have converged. */
import { valueSiblingOf } from "../../../src/core/atomic/columns.ts";
import { etagOfRevision } from "../../../src/core/atomic/revision.ts";
import { resolve } from "../../../src/core/records/conflict.ts";
import { etagOfCounter, shownCounter } from "../../../src/core/records/counter.ts";
import { isLive } from "../../../src/core/records/record.ts";
import { decodeRecord } from "../../../src/core/records/record-codec.ts";
import type { CausalRecord } from "../../../src/core/records/version.ts";
import { presentEtag } from "../../../src/replication/replica/precondition.ts";
import type { KeyState } from "../key-state.ts";
import type { World } from "../world.ts";
import type { KeyData } from "./events.ts";
import type { WatchBook } from "./watch-book.ts";

export function storedRecord(world: World, key: KeyState): CausalRecord | null {
  const row = world.node(key.owners[0] as number).rowOf(key);
  return row === undefined ? null : decodeRecord(row.head, row.body);
}

/** At the wall time `nowMs`. */
export function storedState(book: WatchBook, key: KeyState, nowMs: number): KeyData {
  const { hasher } = book.world;
  const record = storedRecord(book.world, key);
  const absent = { key: key.name };
  if (record === null) return absent;
  if (key.kind === "atomic") {
    const value = valueSiblingOf(record);
    const revision = value?.stamp ?? 0;
    if (value === undefined || !isLive(value, nowMs)) return { ...absent, revision };
    return { ...absent, revision, etag: etagOfRevision(revision), siblings: 1 };
  }
  if (key.kind === "counters") {
    const [total] = shownCounter(hasher, record, nowMs);
    return total === undefined ? absent : { ...absent, etag: etagOfCounter(total), siblings: 1 };
  }
  const policy = book.showsSiblings(key) ? "siblings" : "latest";
  const { chosen, live } = resolve({ record, responses: [], owners: 0, policy, nowMs });
  const etag = presentEtag(hasher, { record, chosen, liveSiblings: live });
  const metadata = chosen.map((sibling) => sibling.metadata).join();
  return etag === null ? absent : { ...absent, etag, siblings: live, metadata };
}
