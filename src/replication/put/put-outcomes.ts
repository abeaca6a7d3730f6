/** Builds the outcomes of a put from what its coordinator has written. */
import type { NodeId } from "../../core/base/ids.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import { sumOf } from "../../core/records/counter.ts";
import { etagOf } from "../../core/records/etag.ts";
import { freedDot } from "../../core/records/freed.ts";
import { liveSiblings, newestStamp } from "../../core/records/record.ts";
import type { CausalRecord, Sibling } from "../../core/records/version.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Needs } from "../replica/context.ts";
import type { Failure, PutDone, PutRequest } from "../replica/requests.ts";
import type { PutPlan } from "../routing/plan.ts";
import type { Written } from "./spread.ts";

export type DiskFull = Extract<Failure, { status: "disk-full" }>;

/** Turns a DiskFullError into an outcome, and rethrows any other error. */
export function diskFull(node: NodeId, error: unknown): DiskFull {
  if (!(error instanceof DiskFullError)) throw error;
  return { status: "disk-full", disk: `node ${node} (${error.message})` };
}

/** The deadline has passed before any owner acknowledged the write. */
export function noAcks({ route, needed }: PutPlan, indeterminate: boolean): Failure {
  const acks = { primary: 0, fallback: 0, of: route.owners.all.length };
  return { status: "quorum-not-reached", acks, needed, indeterminate };
}

function addDone(record: CausalRecord, { dot, stamp }: Sibling, acks: AckCounts): PutDone {
  // The add has replaced all that had expired. What is left counts, even if the window has ended since.
  const { total = 0n, expiresAtMs = 0 } = sumOf(record, 0) ?? {};
  const sum = { value: Number(total), expiresAtMs };
  return { status: "ok", dot, stamp, context: null, liveSiblings: 1, acks, etag: "", sum };
}

export function putDone(
  r: Needs<"clock" | "env">,
  { content, addBy }: PutRequest,
  { record, sibling }: Written,
  acks: AckCounts,
): PutDone {
  if (addBy !== undefined) return addDone(record, sibling, acks);
  // A context cannot say "my write, but not its siblings", so the client gets one only if there are no siblings.
  const alone = record.siblings.length === 1 && record.siblings[0] === sibling;
  const { dot, stamp, deleted, expiresAtMs } = sibling;
  // A retry may find its value freed. The tombstone has another dot, and no content type.
  const { contentType } = deleted ? content : sibling;
  return {
    status: "ok",
    dot,
    stamp,
    context: alone ? { entries: record.context, newestStamp: newestStamp(record) } : null,
    liveSiblings: alone
      ? Number(!content.deleted)
      : liveSiblings(record, r.clock.nowForExpiryMs()).length,
    acks,
    etag: content.deleted
      ? ""
      : etagOf(r.env.hasher, {
          kind: "value",
          dots: [deleted ? freedDot(dot) : dot],
          contentType,
          expiresAtMs,
        }),
  };
}
