/** `GET /v1/keys/{ns}`: one page of keys in byte order, with or without their values, or their number. */
import type { Permit } from "../../core/access/permit.ts";
import { LIST_LIMIT_MAX } from "../../core/base/limits.ts";
import type { ListedKey } from "../../replication/replica/requests.ts";
import type { ListInput } from "../../service/inputs.ts";
import { invalid } from "../../service/refusal.ts";
import { acceptedForm } from "../batch/batch-codec.ts";
import { addRead } from "../batch/read-result.ts";
import {
  clientTimeoutMs,
  type HttpRequest,
  isGone,
  jsonResponse,
  plainHeaders,
  problemResponse,
  segmentsResponse,
} from "../message/http-request.ts";
import { KEYS_PREFIX } from "../message/paths.ts";
import { closeSegments } from "../message/segments.ts";
import { jsonOrMsgpack, response } from "../openapi/operation.ts";
import { pathTail } from "../request/key-path.ts";
import { parseBoolean, parseConflict, parseLevel } from "../request/options.ts";
import { SESSION_HEADER, withSession } from "../request/session.ts";
import { parseQuery, type Query } from "../request/target.ts";
import { type FieldWriter, JSON_FIELDS } from "../response/representation.ts";
import type { KeyHandler, KeyParts, Route } from "./route.ts";

export const LIST_OPTIONS = [
  "prefix",
  "start",
  "end",
  "reverse",
  "limit",
  "cursor",
  "consistency",
  "conflict",
  "values",
  "count",
  "forDelete",
] as const;

export const LIST_ROUTE: Route = {
  kind: "keys",
  method: "GET",
  path: "/v1/keys/{ns}",
  access: "list",
  createHandler: listHandler,
  describe: () => ({
    id: "listKeys",
    tag: "Keys",
    summary: "List keys in byte order",
    description:
      "Reads the owners of each partition that the consistency level needs, so a page is never partial.",
    parameters: [
      "ns",
      "prefix",
      "start",
      "end",
      "reverse",
      "limit",
      "cursor",
      "listConsistency",
      "conflict",
      "listValues",
      "listCount",
      "forDelete",
      "session",
      "timeout",
      "cluster",
    ],
    responses: {
      200: response(
        "A page. A short or empty one need not be the last. MessagePack needs values=true.",
        jsonOrMsgpack("KeyPage"),
        ["Gyre-Session"],
      ),
    },
    problems: [400, 403, 404, 414, 422, 423, 429, 500, 503],
  }),
};

function listHandler(parts: KeyParts): KeyHandler {
  return async (req, permit) => {
    const query = parseQuery(req.query, LIST_OPTIONS);
    const input = listInput(req, query);
    if (parseBoolean(query, "count") === true) return await countKeys(parts, req, permit, query);
    if (parseBoolean(query, "values") === true) return await listValues(parts, req, permit, input);
    const page = await parts.deps.service.list(permit, input);
    if (page.kind === "refused") return problemResponse(req, page);
    const keys = page.keys.map((key) => {
      const json = listedJson(key, JSON_FIELDS);
      const listed = parts.deps.service.listedContext(permit, page, key);
      if (listed !== null) json["listed"] = listed;
      return json;
    });
    return jsonResponse(req, 200, pageJson(keys, page.cursor));
  };
}

async function countKeys(
  parts: KeyParts,
  req: HttpRequest,
  permit: Permit,
  query: Query,
): Promise<Response> {
  const other = ["reverse", "limit", "values"].find((name) => query.has(name));
  if (other !== undefined) throw invalid(`Cannot take ${other}= with count=true: leave it out`);
  const page = await parts.deps.service.count(permit, listInput(req, query));
  if (page.kind === "refused") return problemResponse(req, page);
  return jsonResponse(req, 200, { count: page.count, ...pageJson([], page.cursor) });
}

async function listValues(
  parts: KeyParts,
  req: HttpRequest,
  permit: Permit,
  input: ListInput,
): Promise<Response> {
  const { service } = parts.deps;
  const form = acceptedForm(req.headers.get("accept"));
  const page = await service.listValues(permit, input, {
    key: (key) => listedJson(key, form.fields),
    value: (key, read) => {
      const item = listedJson(key, form.fields);
      addRead(item, parts, form.fields, read);
      return item;
    },
    discard: (keys) => closeSegments(form.encode({ keys })),
  });
  if (page.kind === "refused") return problemResponse(req, page);
  const headers = plainHeaders(req, form.contentType);
  const body = form.encode(pageJson(page.items, page.cursor));
  return await segmentsResponse(withSession(req, service, page.session), 200, headers, body);
}

function pageJson(keys: readonly object[], cursor: string | null): object {
  return cursor === null ? { keys, complete: true } : { keys, complete: false, cursor };
}

function listInput(req: HttpRequest, query: Query): ListInput {
  // An empty prefix or start selects what it says. No key is before an empty end, so a variable was unset.
  if (query.get("end") === "")
    throw invalid("Cannot take an empty end=: for no bound, leave it out");
  return {
    namespace: pathTail(req, KEYS_PREFIX),
    session: req.headers.get(SESSION_HEADER),
    isGone: () => isGone(req),
    timeoutMs: () => clientTimeoutMs(req),
    prefix: query.get("prefix") ?? null,
    start: query.get("start") ?? null,
    end: query.get("end") ?? null,
    cursor: query.get("cursor") ?? null,
    isForDelete: parseBoolean(query, "forDelete") === true,
    get reverse() {
      return parseBoolean(query, "reverse");
    },
    get limit() {
      const text = query.get("limit");
      if (text === undefined) return null;
      if (/^\d{1,4}$/.test(text)) return Number(text);
      throw invalid(`Cannot read limit=${text}: want a whole number from 1 to ${LIST_LIMIT_MAX}`);
    },
    get consistency() {
      return parseLevel(query);
    },
    get conflict() {
      return parseConflict(query);
    },
  };
}

function listedJson(key: ListedKey, fields: FieldWriter): Record<string, unknown> {
  const json: Record<string, unknown> = { name: key.name };
  if (key.expiresAtMs !== 0) json["expiration"] = key.expiresAtMs / 1000;
  if (key.metadata !== "") Object.assign(json, fields.metadata(key.metadata));
  json["size"] = key.valueBytes;
  return json;
}
