/** `POST /v1/batch/{ns}`: up to 1,000 independent operations, each with its own status. */

import { hideTokens } from "../../core/access/access-token.ts";
import type { Caller } from "../../core/access/fair-shares.ts";
import type { Permit } from "../../core/access/permit.ts";
import { BATCH_BYTES_MAX } from "../../core/base/limits.ts";
import type { ItemOutcome } from "../../service/batch.ts";
import type { BatchItemInput } from "../../service/inputs.ts";
import type { Changed, Read } from "../../service/outcomes.ts";
import type { Refusal } from "../../service/refusal.ts";
import { type BatchForm, batchFormOf } from "../batch/batch-codec.ts";
import { HttpBatchOperation } from "../batch/batch-item.ts";
import { addRead } from "../batch/read-result.ts";
import { feedBody } from "../body/feed-body.ts";
import {
  auditRefusal,
  type HeaderRecord,
  type HttpRequest,
  mayPredatePause,
  plainHeaders,
  problemResponse,
  segmentsResponse,
  senderOf,
} from "../message/http-request.ts";
import { BATCH_PREFIX } from "../message/paths.ts";
import { type HttpProblem, problemOf } from "../message/problem.ts";
import { jsonOrMsgpack, response } from "../openapi/operation.ts";
import { acceptedBytesMax } from "../request/accept.ts";
import { conditionProblem } from "../request/conditions.ts";
import { pathTail } from "../request/key-path.ts";
import { QueryOptions } from "../request/options.ts";
import { SESSION_HEADER, withSession } from "../request/session.ts";
import { parseQuery } from "../request/target.ts";
import { WRITE_ID_HEADER } from "../request/write-id.ts";
import { addDefaultConsistency } from "../response/default-consistency.ts";
import { servedContentType } from "../response/representation.ts";
import { addUpdateTerms } from "../response/update-terms.ts";
import type { KeyParts, Route } from "./route.ts";

export const BATCH_OPTIONS = ["consistency", "r", "w", "sloppy", "conflict"] as const;

type ItemJson = Record<string, unknown> & { readonly status: number };

export const BATCH_ROUTE: Route = {
  kind: "keys",
  method: "POST",
  path: "/v1/batch/{ns}",
  access: "any-token",
  createHandler: (parts) => (req, permit) => batch(parts, req, permit),
  describe: () => ({
    id: "batch",
    tag: "Keys",
    summary: "Up to 1000 operations on keys",
    description:
      "The operations are independent. In a plain namespace each key may occur once; in the others, operations " +
      "on one key run in order. Each result has the status of the equivalent single " +
      "request. Omit optional fields; null is not allowed. The response has the request's type. " +
      "In MessagePack, values are bytes instead of base64. `Accept: application/json; max-bytes=N` lowers the " +
      "response's limit from 64 MiB to N bytes: gets that do not fit have the status 413, and writes are unaffected.",
    parameters: [
      "ns",
      "consistency",
      "r",
      "w",
      "sloppy",
      "conflict",
      "session",
      "timeout",
      "cluster",
      "layout",
      "writeId",
    ],
    body: jsonOrMsgpack("BatchRequest"),
    responses: {
      200: response("A result for each operation, in order.", jsonOrMsgpack("BatchAnswer"), [
        "Gyre-Default-Consistency",
        "Gyre-Default-TTL",
        "Gyre-Touches",
        "Gyre-Rate-Limit",
        "Gyre-Session",
        "Gyre-Layout",
      ]),
    },
    problems: [400, 403, 404, 408, 413, 415, 423, 429, 500, 503],
  }),
};

async function batch(parts: KeyParts, req: HttpRequest, permit: Permit): Promise<Response> {
  const { service } = parts.deps;
  const formOf = () => batchFormOf(req.headers.get("content-type"));
  const namespace = pathTail(req, BATCH_PREFIX);
  const done = await service.batch(permit, {
    ...senderOf(req),
    namespace,
    session: req.headers.get(SESSION_HEADER),
    open: () => {
      const query = parseQuery(req.query, BATCH_OPTIONS);
      const form = formOf();
      return {
        reads: new QueryOptions(query, "r"),
        writes: new QueryOptions(query, "w"),
        responseBytesMax: acceptedBytesMax(req.headers.get("accept")),
        requestId: req.requestId,
        receive: (caller) => readOperations(req, caller, form),
        mayPredatePause: () => mayPredatePause(req),
        valueCost: form.valueCost,
        render: (outcome) => {
          if (outcome.kind !== "refused") return itemJson(parts, form, outcome);
          const problem = problemOf(outcome);
          auditRefusal(req, problem);
          return problemJson(problem);
        },
      };
    },
  });
  if (done.kind === "refused") return problemResponse(req, done);
  const form = formOf();
  const headers = { ...plainHeaders(req, form.contentType), ...settingsHeaders(parts, namespace) };
  const body = form.encode({ results: done.results });
  return await segmentsResponse(withSession(req, service, done.session), 200, headers, body);
}

function settingsHeaders({ deps }: KeyParts, namespace: string): HeaderRecord {
  const headers: HeaderRecord = {};
  const entry = deps.membership.layout()?.namespaceByName(namespace);
  if (entry === undefined) return headers;
  const settings = deps.settings.get(entry.id);
  const limit = settings.requestsPerSecondPerNode;
  if (limit !== null) headers["gyre-rate-limit"] = String(limit);
  addDefaultConsistency(headers, settings);
  addUpdateTerms(headers, deps, { entry, settings });
  return headers;
}

async function readOperations(req: HttpRequest, caller: Caller, form: BatchForm) {
  const operations: BatchItemInput[] = [];
  const header = req.headers.get(WRITE_ID_HEADER);
  const ids = header === null ? null : { header, counts: new Map<string | null, number>() };
  const cutter = form.cutter((cut) => void operations.push(new HttpBatchOperation(form, cut, ids)));
  const bytes = await feedBody(req, caller, cutter, BATCH_BYTES_MAX);
  cutter.end();
  return { operations, bytes };
}

function itemJson(
  parts: KeyParts,
  form: BatchForm,
  outcome: Exclude<ItemOutcome, Refusal>,
): ItemJson {
  if (outcome.kind === "condition-failed") return problemJson(conditionProblem(outcome));
  if (outcome.kind === "read") return readJson(parts, form, outcome);
  if (outcome.kind === "changed") return changeJson(parts, form, outcome);
  const { target, deleted, done } = outcome;
  const item: ItemJson = { status: 204 };
  if (!deleted) item["etag"] = done.etag;
  if (target.entry.kind === "atomic") item["revision"] = form.fields.integer(done.stamp);
  const context = parts.deps.service.contextAfter(outcome);
  if (context !== null) item["context"] = context;
  item["siblingCount"] = done.liveSiblings;
  item["acks"] = done.acks;
  return item;
}

/** `siblings`: the live ones, which the conflict policy has passed over for a delete. */
function notFound(siblings: number): ItemJson {
  const error = { code: "not_found", detail: "There is no value under this key", siblings };
  return { status: 404, error };
}

export function readJson(parts: KeyParts, { fields }: BatchForm, read: Read): ItemJson {
  const { chosen, liveSiblings, acks } = read.found;
  const item: ItemJson =
    chosen.length === 0 ? notFound(liveSiblings) : { status: chosen.length > 1 ? 300 : 200 };
  addRead(item, parts, fields, read);
  const only = chosen.length === 1 ? chosen[0] : undefined;
  if (only !== undefined && only.metadata !== "")
    Object.assign(item, fields.metadata(only.metadata));
  if (only !== undefined && only.expiresAtMs !== 0) item["expires"] = only.expiresAtMs / 1000;
  item["acks"] = acks;
  return item;
}

function changeJson(parts: KeyParts, { fields }: BatchForm, changed: Changed): ItemJson {
  const { target, done } = changed;
  let item: ItemJson;
  if (done.status === "absent") item = notFound(0);
  else if (done.status === "taken") {
    item = {
      status: 200,
      value: fields.bytes(done.value, done.value.length),
      contentType: servedContentType(done.contentType),
      ...(done.metadata !== "" && fields.metadata(done.metadata)),
    };
  } else {
    item =
      done.status === "added"
        ? { status: 200, number: fields.integer(done.value) }
        : { status: 204 };
    if (done.expiresAtMs !== 0) item["expires"] = done.expiresAtMs / 1000;
    if (done.etag !== null) item["etag"] = done.etag;
  }
  if (done.status !== "absent" && target.entry.kind === "atomic") {
    item["revision"] = fields.integer(done.revision);
  }
  const context = parts.deps.service.contextAfter(changed);
  if (context !== null) item["context"] = context;
  item["siblingCount"] = done.status === "added" || done.status === "touched" ? 1 : 0;
  item["acks"] = done.acks;
  return item;
}

/** What the problem document of a single request says, and the ETag header of a failed condition. */
function problemJson({ status, code, message, extra, headers }: HttpProblem): ItemJson {
  const error = { code, detail: hideTokens(message), ...extra };
  const { etag } = headers;
  return etag === undefined ? { status, error } : { status, error, etag };
}
