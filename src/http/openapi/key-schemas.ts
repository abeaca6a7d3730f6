/** The schemas of the key routes and of problem documents. */
import * as z from "zod";
import { BATCH_OPS_MAX, TRANSACTION_KEYS_MAX } from "../../core/base/limits.ts";
import { PROBLEM_CODES } from "../message/problem.ts";
import { list, optional, primitives } from "./primitives.ts";

const SIZE = "The bytes of the value. 0 for a counter that the token may not read.";

function ackCounts({ int } = primitives()) {
  return z.object({ primary: int, fallback: int, of: int });
}

/** The fields that an error may have, in a problem document, a batch result or Cloudflare's envelope. */
export function problemDetails({ text, int, flag } = primitives()) {
  const reason = z
    .enum(["changed", "absent", "exists", "several_values", "altered_etag", "out_of_range"])
    .describe("Why a precondition failed.");
  const nodes = list({ id: text, url: text }).describe("Nodes that a revocation has not closed.");
  return optional({
    indeterminate: flag,
    contended: flag.describe(
      "With `quorum_not_reached`: transactions held a key until the deadline. Another node would wait too.",
    ),
    index: int.describe("The position in `ops` of the operation that caused the error, from 0."),
    acks: ackCounts(),
    needed: int,
    owners: int.describe("The key's owners, if the request asked for more replicas."),
    reason,
    etag: text,
    value: int.describe("With out_of_range: the number that the key holds."),
    expiresAtMs: int.describe("With out_of_range: when the key expires, if it does."),
    horizonMs: int.describe("With receipt_dropped: a new write needs a Gyre-Issued above it."),
    kind: text.describe("`counters`, if the request needs an atomic namespace."),
    siblings: int.describe("With not_found and too_many_siblings: the key's live siblings."),
    bytesMax: int.describe("With payload_too_large: the limit."),
    valueBytes: int.describe("With range_not_satisfiable: the length of the value."),
    away: nodes,
    tooOld: nodes,
    openAnyway: nodes,
  });
}

/** The data of the events of a watch. */
export function watchSchemas({ text, int, number, flag, any } = primitives()) {
  const head = { key: text, revision: int.optional().describe("Of an atomic key.") };
  return {
    WatchPut: z.object({
      ...head,
      etag: text.describe("As in a get. Opaque for a counter that the token may not read."),
      size: int.describe(SIZE),
      contentType: text,
      siblings: int,
      ...optional({ expiration: number, metadata: any }),
      value: text.meta({ contentEncoding: "base64" }).optional(),
    }),
    WatchDelete: z.object({ ...head, expired: flag.optional() }),
    WatchSync: z.object({ atMs: number }),
  };
}

export function keySchemas({ text, int, number, flag, any } = primitives()) {
  const acks = ackCounts();
  const value = text.meta({ contentEncoding: "base64" });
  const content = optional({ value, contentType: text, metadata: any, expires: number });
  const metadataText = text.describe(
    "The metadata as JSON text, for numbers that a program or MessagePack cannot represent. A put may send it " +
      "instead of metadata. MessagePack responses contain both.",
  );
  const sibling = { ...content, ...optional({ metadataText }), expires: number.nullish() };
  const siblings = list({ ...sibling, stamp: int, dot: text });
  const results = list({
    status: int,
    ...content,
    ...optional({ metadataText, etag: text, context: text, siblingCount: int, siblings, acks }),
    ...optional({ revision: int, number: int.describe("The sum of an add.") }),
    valueRevision: int
      .describe(
        "From a transaction's get of a touched value: the revision that it was written with.",
      )
      .optional(),
    error: z.object({ code: text, detail: text, ...problemDetails() }).optional(),
  });
  return {
    Problem: z.object({
      type: text,
      title: text,
      status: int,
      code: z.enum(Object.keys(PROBLEM_CODES)),
      detail: text,
      requestId: text,
      ...problemDetails(),
    }),
    Siblings: z.object({ context: text, siblings }),
    KeyPage: z.object({
      keys: list({
        name: text,
        size: int.describe(SIZE),
        ...optional({ expiration: number, metadata: any }),
        value: value
          .describe("With values=true. Get a key by itself if it has neither this nor siblings.")
          .optional(),
        ...optional({ metadataText, contentType: text, etag: text, context: text, revision: int }),
        ...optional({ siblingCount: int, siblings, listed: text }),
      }),
      count: int.describe("With count=true, which leaves `keys` empty.").optional(),
      complete: flag,
      cursor: text.optional(),
    }),
    BatchRequest: z.object({
      ops: list({
        op: z.enum(["get", "put", "delete", "add", "touch", "take"]),
        key: text,
        ...content,
        ...optional({ metadataText, ttl: number, context: text }),
        ...optional({ ifMatch: text, ifNoneMatch: text, idempotencyKey: text }),
        ...optional({ sequence: int, issued: int, by: int, min: int, max: int }),
        ...optional({ ifTtlBelow: number, ignoreTouches: flag, keepTtl: flag, listed: text }),
      }).max(BATCH_OPS_MAX),
    }),
    BatchAnswer: z.object({ results }),
    TransactionRequest: z.object({
      ops: list({
        op: z.enum(["get", "put", "delete", "add", "check"]),
        key: text,
        ...content,
        ...optional({ metadataText, ttl: number, context: text, ifMatch: text, ifNoneMatch: text }),
        ...optional({ by: int, min: int, max: int, ignoreTouches: flag, keepTtl: flag }),
      })
        .min(1)
        .max(TRANSACTION_KEYS_MAX),
    }),
    TransactionResponse: z.object(
      optional({
        revision: int.describe("After a commit: the revision of every key that it wrote."),
        etag: text.describe("After a commit: the ETag of every value that it wrote."),
        results: results.describe("After gets: one for each, as in a batch."),
      }),
    ),
  };
}
