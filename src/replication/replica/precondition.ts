/** If-Match and If-None-Match (RFC 9110, sections 13.1.1 and 13.1.2), decided after a quorum read. */

import type { Hasher } from "../../core/base/hasher.ts";
import type { Consistency } from "../../core/layout/consistency.ts";
import { resolve } from "../../core/records/conflict.ts";
import { covers } from "../../core/records/context.ts";
import { etagOf, jsonTagOf } from "../../core/records/etag.ts";
import { EMPTY_RECORD, mergeRecords } from "../../core/records/record.ts";
import { isStillMissing } from "../../core/records/still-missing.ts";
import type { CausalRecord, Sibling } from "../../core/records/version.ts";
import type { EntityTags, GetFound, PutContent, PutRequest } from "./requests.ts";

/** The state against which a condition is evaluated. */
export type Shown = Pick<GetFound, "record" | "chosen" | "liveSiblings">;

export function isConditional({
  ifMatch,
  ifNoneMatch,
}: Pick<PutRequest, "ifMatch" | "ifNoneMatch">): boolean {
  return ifMatch !== null || ifNoneMatch !== null;
}

/** The read's own consistency: the request's, but never less than a quorum. */
export function readConsistency(asked: Consistency, owners: number): Consistency {
  if ("count" in asked) return { count: Math.max(asked.count, Math.floor(owners / 2) + 1) };
  if (asked.level === "one" || asked.level === "local-quorum") return { level: "quorum" };
  return asked;
}

/** The ETag that a plain get would return now (multipart for several siblings), or null for a 404. */
export function presentEtag(hasher: Hasher, found: Shown): string | null {
  const first = found.chosen[0];
  if (first === undefined) return null;
  return etagOf(hasher, {
    kind: found.chosen.length > 1 ? "multipart" : "value",
    dots: found.chosen.map((sibling) => sibling.dot),
    contentType: first.contentType,
    expiresAtMs: first.expiresAtMs,
  });
}

/** The write of an earlier attempt under the request's Idempotency-Key, if the record remembers one. */
export function firstAttempt(
  { idempotencyKey }: Pick<PutContent, "idempotencyKey">,
  record: CausalRecord | null,
): Sibling | undefined {
  if (idempotencyKey === "") return undefined;
  return record?.siblings.find((sibling) => sibling.idempotencyKey === idempotencyKey);
}

/** What the get would have returned if its read had also seen `news`, as far as that is known locally. */
export function shownWith(
  { conflict: policy }: Pick<PutRequest, "conflict">,
  read: CausalRecord,
  news: CausalRecord | null,
  owners: number,
  nowMs: number,
): Shown {
  const record = mergeRecords(read, news ?? EMPTY_RECORD);
  const { chosen, live } = resolve({ record, responses: [], owners, policy, nowMs });
  return { record, chosen, liveSiblings: live };
}

/** Accepts the multipart and the JSON ETag of siblings. A single value has no JSON tag, so none can match it. */
function matches(wanted: EntityTags, etag: string | null): boolean {
  if (etag === null) return false;
  return "any" in wanted || wanted.tags.includes(etag) || wanted.tags.includes(jsonTagOf(etag));
}

/**
 * An ETag over several siblings never holds without the client's own context, because it cannot say which of them the
 * client has seen. `*` only claims that some value exists.
 */
export function preconditionHolds(request: PutRequest, found: Shown, etag: string | null): boolean {
  const { ifMatch, context } = request;
  if (isStillMissing(ifMatch)) {
    const { siblings } = found.record ?? EMPTY_RECORD;
    return etag === null && siblings.every(({ dot }) => covers(context?.entries ?? [], dot));
  }
  if (ifMatch !== null) {
    if (!matches(ifMatch, etag)) return false;
    if (!("any" in ifMatch) && found.liveSiblings > 1 && context === null) return false;
  }
  return request.ifNoneMatch === null || !matches(request.ifNoneMatch, etag);
}
