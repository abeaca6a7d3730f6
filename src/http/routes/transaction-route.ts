/** `POST /v1/transaction/{ns}`: writes that take effect together, or gets that see one instant. */

import type { Caller } from "../../core/access/fair-shares.ts";
import type { Permit } from "../../core/access/permit.ts";
import { valueRevisionOf } from "../../core/atomic/touches.ts";
import { TRANSACTION_BODY_BYTES_MAX, TRANSACTION_KEYS_MAX } from "../../core/base/limits.ts";
import type { RetryFields, TransactionItemInput } from "../../service/inputs.ts";
import type { Read } from "../../service/outcomes.ts";
import type {
  TransactionConditionFailed,
  TransactionSource,
} from "../../service/transactions/transaction.ts";
import { type BatchForm, batchFormOf } from "../batch/batch-codec.ts";
import { HttpTransactionOperation } from "../batch/batch-item.ts";
import { feedBody } from "../body/feed-body.ts";
import {
  type HttpRequest,
  mayPredatePause,
  plainHeaders,
  problemResponse,
  segmentsResponse,
  senderOf,
} from "../message/http-request.ts";
import { TRANSACTION_PREFIX } from "../message/paths.ts";
import { badRequest, HttpProblem } from "../message/problem.ts";
import { jsonOrMsgpack, response } from "../openapi/operation.ts";
import { conditionProblem } from "../request/conditions.ts";
import { pathTail } from "../request/key-path.ts";
import { parseInteger, QueryOptions } from "../request/options.ts";
import { SESSION_HEADER, withSession } from "../request/session.ts";
import { parseQuery } from "../request/target.ts";
import { parseWriteId, WRITE_ID_HEADER } from "../request/write-id.ts";
import { addUpdateTerms } from "../response/update-terms.ts";
import { BATCH_OPTIONS, readJson } from "./batch-routes.ts";
import type { KeyParts, Route } from "./route.ts";

/** They name no key, and a condition must never be ignored. */
const CONDITION_HEADERS = ["If-Match", "If-None-Match", "If-Unmodified-Since", "Gyre-Context"];

export const TRANSACTION_ROUTE: Route = {
  kind: "keys",
  method: "POST",
  path: "/v1/transaction/{ns}",
  access: "any-token",
  createHandler: (parts) => (req, permit) => transaction(parts, req, permit),
  describe: () => ({
    id: "transaction",
    tag: "Keys",
    summary: "Write or read up to 32 keys as one",
    description:
      "Needs an atomic namespace. Either puts, deletes, adds and checks, which all take effect " +
      "or none does, or only gets, which see one instant. Each key may occur once. A refusal is that of the single " +
      "operation, with its `index`. The retry headers cover the whole request. The response has the request's " +
      "type. In MessagePack, values are bytes instead of base64.",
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
      "idempotencyKey",
      "sequence",
      "issued",
      "writeId",
    ],
    body: jsonOrMsgpack("TransactionRequest"),
    responses: {
      200: response(
        "The revision of a commit, or the results of gets.",
        jsonOrMsgpack("TransactionResponse"),
        ["Gyre-Session", "Gyre-Layout", "Gyre-Durability", "Gyre-Default-TTL", "Gyre-Touches"],
      ),
    },
    problems: [400, 403, 404, 408, 409, 412, 413, 415, 422, 423, 429, 500, 503, 507],
  }),
};

async function transaction(parts: KeyParts, req: HttpRequest, permit: Permit): Promise<Response> {
  const { service, config } = parts.deps;
  const done = await service.transaction(permit, {
    ...senderOf(req),
    namespace: pathTail(req, TRANSACTION_PREFIX),
    session: req.headers.get(SESSION_HEADER),
    open: () => sourceOf(req),
  });
  if (done.kind === "refused") return problemResponse(req, done);
  if (done.kind === "condition-failed") return problemResponse(req, failedConditionProblem(done));
  const form = formOf(req);
  const headers = plainHeaders(req, form.contentType);
  const respond = (body: object) =>
    segmentsResponse(withSession(req, service, done.session), 200, headers, form.encode(body));
  if (done.kind === "read-together") {
    const [first] = done.reads;
    if (first !== undefined) addUpdateTerms(headers, parts.deps, first.target);
    return await respond({ results: done.reads.map((read) => resultOf(parts, form, read)) });
  }
  if (config.durability === "process") headers["gyre-durability"] = "process";
  return await respond({ revision: form.fields.integer(done.revision), etag: done.etag });
}

/** A touched value also shows the revision that it was written with. */
function resultOf(parts: KeyParts, form: BatchForm, read: Read): object {
  const item = readJson(parts, form, read);
  const [value] = read.found.chosen;
  if (value === undefined || valueRevisionOf(value) === value.stamp) return item;
  return { ...item, valueRevision: form.fields.integer(valueRevisionOf(value)) };
}

function formOf(req: HttpRequest): BatchForm {
  return batchFormOf(req.headers.get("content-type"));
}

/** @throws HttpProblem, Refusal */
function sourceOf(req: HttpRequest): TransactionSource {
  const query = parseQuery(req.query, BATCH_OPTIONS);
  const form = formOf(req);
  const condition = CONDITION_HEADERS.find((name) => req.headers.get(name.toLowerCase()) !== null);
  if (condition !== undefined) {
    throw badRequest(
      `Cannot take the header ${condition} for a transaction: give each operation its own ifMatch, ifNoneMatch or context`,
    );
  }
  return {
    reads: new QueryOptions(query, "r"),
    writes: new QueryOptions(query, "w"),
    // In Accept, because nodes that do not know a parameter ignore it there.
    ignoresTouches: /;\s*touches=ignore\b/i.test(req.headers.get("accept") ?? ""),
    retry: retryFieldsOf(req),
    receive: (caller) => readOperations(req, caller, form),
    mayPredatePause: () => mayPredatePause(req),
  };
}

function retryFieldsOf({ headers }: HttpRequest): RetryFields {
  return {
    idempotencyKey: headers.get("idempotency-key"),
    sequence: parseInteger("Gyre-Sequence", headers.get("gyre-sequence")),
    issuedMs: parseInteger("Gyre-Issued", headers.get("gyre-issued")),
    writeId: parseWriteId(headers.get(WRITE_ID_HEADER)),
  };
}

async function readOperations(
  req: HttpRequest,
  caller: Caller,
  form: BatchForm,
): Promise<readonly TransactionItemInput[]> {
  const operations: TransactionItemInput[] = [];
  const cutter = form.cutter(
    (cut) => void operations.push(new HttpTransactionOperation(form, cut)),
    TRANSACTION_KEYS_MAX,
  );
  await feedBody(req, caller, cutter, TRANSACTION_BODY_BYTES_MAX);
  cutter.end();
  return operations;
}

function failedConditionProblem(failed: TransactionConditionFailed): HttpProblem {
  const { code, message, extra, headers } = conditionProblem(failed);
  return new HttpProblem(code, message, { extra: { index: failed.index, ...extra }, headers });
}
