/** `GET /v1/keys/{ns}`: one page of keys in byte order. */
import { LIST_LIMIT_MAX } from "../../core/base/limits.ts";
import type { ListedKey } from "../../replication/replica/requests.ts";
import type { ListInput } from "../../service/inputs.ts";
import { invalid } from "../../service/refusal.ts";
import {
  type HttpRequest,
  isGone,
  jsonResponse,
  problemResponse,
} from "../message/http-request.ts";
import { KEYS_PREFIX } from "../message/paths.ts";
import { pathTail } from "../request/key-path.ts";
import { parseBoolean, parseConflict, parseLevel } from "../request/options.ts";
import { SESSION_HEADER } from "../request/session.ts";
import { parseQuery } from "../request/target.ts";
import { metadataJson } from "../response/representation.ts";
import type { KeyParts, KeyRoute } from "./route.ts";

export const LIST_OPTIONS = [
  "prefix",
  "start",
  "end",
  "reverse",
  "limit",
  "cursor",
  "consistency",
  "conflict",
] as const;

export function listRoute({ deps }: KeyParts): KeyRoute {
  const handler: KeyRoute["handler"] = async (req, permit) => {
    const page = await deps.service.list(permit, listInput(req));
    if (page.kind === "refused") return problemResponse(req, page);
    const { cursor } = page;
    const keys = page.keys.map(listedJson);
    if (cursor === null) return jsonResponse(req, 200, { keys, complete: true });
    return jsonResponse(req, 200, { keys, complete: false, cursor });
  };
  return { method: "GET", path: "/v1/keys/{ns}", access: "list", handler };
}

function listInput(req: HttpRequest): ListInput {
  const query = parseQuery(req.query, LIST_OPTIONS);
  return {
    namespace: pathTail(req, KEYS_PREFIX),
    session: req.headers.get(SESSION_HEADER),
    isGone: () => isGone(req),
    prefix: query.get("prefix") ?? null,
    start: query.get("start") ?? null,
    end: query.get("end") ?? null,
    cursor: query.get("cursor") ?? null,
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

function listedJson(key: ListedKey): Record<string, unknown> {
  const json: Record<string, unknown> = { name: key.name };
  if (key.expiresAtMs !== 0) json["expiration"] = key.expiresAtMs / 1000;
  if (key.metadata !== "") json["metadata"] = metadataJson(key.metadata);
  json["size"] = key.valueBytes;
  return json;
}
