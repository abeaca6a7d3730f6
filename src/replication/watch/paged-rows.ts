/** Decides which rows in the pages of a state replace a confirmed read (rule 30 of docs/internals/watch.md). */
import { isBytes } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { LARGE_VALUE_BYTES } from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import { withEmptyValues } from "../../core/records/counter.ts";
import { equalRecords } from "../../core/records/record.ts";
import { decodeRecord, valuesIntact } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { routeOf } from "../routing/route.ts";
import type { NamedKey } from "./pass.ts";

/** The key's record if all sources name the same, a majority vouches for it, and it has the values that are needed. */
export function pagedRecord(
  hasher: Hasher,
  layout: ActiveLayout,
  { key, heads, sources, encoded }: NamedKey,
  vouchers: ReadonlySet<NodeId>,
  withValues: boolean,
): CausalRecord | null {
  const kind = layout.namespaceById(key.namespace)?.kind;
  const [first] = heads;
  // The row of an atomic key proves nothing without a round.
  if (kind === "atomic" || !first) return null;
  if (!heads.every((head) => head !== null && equalRecords(head, first))) return null;

  // Otherwise a read writes the record back.
  const holds = (node: NodeId): boolean => vouchers.has(node) && sources.includes(node);
  const isHeld = (set: readonly NodeId[]) => set.filter(holds).length >= majorityOf(set.length);
  const owners = routeOf(layout, key)?.owners;
  if (owners === undefined || !isHeld(owners.reads) || !owners.writes.every(isHeld)) return null;

  if (kind === "counters") return withEmptyValues(first);
  // A head does not show whether the files of a large value are there.
  if (first.siblings.some(({ valueBytes }) => valueBytes > LARGE_VALUE_BYTES)) return null;
  if (!withValues || first.siblings.every(({ deleted }) => deleted)) return first;
  const { head, body } = encoded ?? {};
  const record = head && body ? orNull(() => decodeRecord(head, body)) : null;
  const isWhole = record?.siblings.every(({ value }) => isBytes(value)) === true;
  return isWhole && valuesIntact(hasher, record) ? record : null;
}
