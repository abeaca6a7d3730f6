/** The schemas of the key routes and of problem documents. */
import { z } from "zod";
import { BATCH_OPS_MAX } from "../../core/base/limits.ts";
import { PROBLEM_CODES } from "../message/problem.ts";
import { list, optional, primitives } from "./primitives.ts";

export function keySchemas({ text, int, number, flag, any } = primitives()) {
  const acks = z.object({ primary: int, fallback: int, of: int });
  const value = text.meta({ contentEncoding: "base64" });
  const content = optional({ value, contentType: text, metadata: any, expires: number });
  const siblings = list({ ...content, expires: number.nullish(), stamp: int, dot: text });
  const metadataText = text.describe(
    "The metadata as JSON text, for numbers that a program or MessagePack cannot represent. A put may send it " +
      "instead of metadata. MessagePack responses contain both.",
  );
  const reason = z
    .enum(["changed", "absent", "exists", "several_values", "altered_etag", "out_of_range"])
    .describe("Why a precondition failed.");
  return {
    Problem: z.object({
      type: text,
      title: text,
      status: int,
      code: z.enum(Object.keys(PROBLEM_CODES)),
      detail: text,
      requestId: text,
      ...optional({ indeterminate: flag, acks, needed: int, reason, etag: text }),
      ...optional({
        value: int.describe("With out_of_range: the number that the key holds."),
        expiresAtMs: int.describe("With out_of_range: when the key expires, if it does."),
        horizonMs: int.describe("With receipt_dropped: a new write needs a Gyre-Issued above it."),
        kind: text.describe("`counters`, if the request needs an atomic namespace."),
      }),
    }),
    Siblings: z.object({ context: text, siblings }),
    KeyPage: z.object({
      keys: list({ name: text, size: int, ...optional({ expiration: number, metadata: any }) }),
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
      }).max(BATCH_OPS_MAX),
    }),
    BatchAnswer: z.object({
      results: list({
        status: int,
        ...content,
        ...optional({ etag: text, context: text, siblingCount: int, siblings, acks }),
        ...optional({ revision: int, number: int.describe("The sum of an add.") }),
        error: z.object({ code: text, detail: text }).optional(),
      }),
    }),
  };
}
