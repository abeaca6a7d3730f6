/** Turns the conditions of a put or delete into those that the store evaluates. */
import { hasClusterVersion } from "../cluster/members/new-features.ts";
import { MISSING_ETAG, STILL_MISSING } from "../core/records/still-missing.ts";
import type { WriteFields } from "./inputs.ts";
import type { Conditions } from "./kinds.ts";
import type { ServiceParts } from "./parts.ts";
import { invalid } from "./refusal.ts";
import type { KeyTarget } from "./targets.ts";
import { contextOf } from "./writes.ts";

/** @throws Refusal */
export function conditionsOf(
  parts: ServiceParts,
  target: KeyTarget,
  fields: WriteFields,
): Conditions {
  const context = contextOf(parts, target, fields);
  const { ifMatch = null, ifNoneMatch = null } = fields;
  if (ifMatch === null || "any" in ifMatch || !ifMatch.tags.includes(MISSING_ETAG))
    return { context, ifMatch, ifNoneMatch };
  if (context === null || ifMatch.tags.length > 1) {
    throw invalid(
      `Cannot take If-Match: ${MISSING_ETAG} beside other tags or without a context: send it with the Gyre-Context of the get that found no value`,
    );
  }
  // An older owner would refuse every such write.
  if (!hasClusterVersion(parts.membership, 9))
    return { context, ifMatch: null, ifNoneMatch: { any: true } };
  const stillMissing = { ifMatch: { tags: [STILL_MISSING] }, ifNoneMatch: null };
  if (target.entry.kind !== "atomic") return { context, ...stillMissing };
  // The context of a miss has the revision of the tombstone as its only entry: see `contextAfter`.
  const newestStamp = context.entries[0]?.counter ?? context.newestStamp;
  return { context: { entries: [], newestStamp }, ...stillMissing };
}
