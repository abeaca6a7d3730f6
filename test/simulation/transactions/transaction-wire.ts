/** The requests and responses of `POST /v1/transaction/{ns}` (docs/reference/api.md, "Transactions"). */
import {
  base64Decode,
  base64Encode,
  utf8Decode,
  utf8Encode,
} from "../../../src/core/base/bytes.ts";
import type { KeyResult } from "../../support/linearizability.ts";
import { refusalOf, type Wire } from "../kinds/atomic-call.ts";
import type { Reply } from "../kinds/attempts.ts";
import { touchFieldsOf } from "../kinds/touch-terms.ts";
import type { TransactionOp, TransactionPart, TransactionResult } from "./transaction-history.ts";

/** A key in the response of a read of several keys, or of a list with values. */
export interface ReadItem {
  readonly value?: string;
  readonly etag?: string;
}

export function wireOf({ id, primary, parts, ignoresTouches }: TransactionOp): Wire {
  const body = JSON.stringify({ ops: parts.map((part) => itemOf(id, part)) });
  const path = `/v1/transaction/${primary.space}`;
  const call = { method: "POST", path, query: [], body } as const;
  return { call, resultOf: ignoresTouches ? valuesOf : resultOf };
}

function valuesOf(reply: Reply): TransactionResult | null {
  const result = resultOf(reply);
  if (result?.reads === undefined) return result;
  const reads = result.reads.map(({ revision: _, ...read }) => read);
  return { ...result, reads, readsWithRevisions: result.reads };
}

export function readOf({ value, etag = "" }: ReadItem): KeyResult {
  if (value === undefined) return { status: "absent" };
  const revision = Number(etag.replaceAll('"', ""));
  return { status: "ok", value: utf8Decode(base64Decode(value)), revision };
}

function itemOf(id: number, { key, request, ttlMs, headers = {} }: TransactionPart): object {
  const item = {
    op: request.op,
    key: key.name,
    ifMatch: headers["if-match"],
    ifNoneMatch: headers["if-none-match"],
    context: headers["gyre-context"],
    ttl: ttlMs > 0 ? ttlMs / 1_000 : undefined,
    ...touchFieldsOf(request),
  };
  if (request.op === "add") return { ...item, by: request.by, min: request.min, max: request.max };
  if (request.op !== "put") return item;
  // Lists and disks tell by the metadata which transaction a value is from.
  return { ...item, value: base64Encode(utf8Encode(request.value)), metadata: id };
}

function resultOf(reply: Reply): TransactionResult | null {
  if (reply.response.ok) {
    const { revision, results }: { revision?: unknown; results?: ReadItem[] } = JSON.parse(
      reply.body,
    );
    if (results !== undefined) return { status: "ok", reads: results.map(readOf) };
    return { status: "ok", revision: Number(revision) };
  }
  const refusal = refusalOf(reply);
  const { index } = reply.problem;
  return refusal === null || index === undefined ? null : { ...refusal, index };
}
