/** `/v1/quarantine`: lists and drops the restored rows that this node does not serve. */
import { parseNamespaceId } from "../../core/base/ids.ts";
import { checkKeyText } from "../../core/base/key-rules.ts";
import {
  KEY_BYTES_MAX,
  QUARANTINE_PAGE_ROWS,
  QUARANTINE_ROWS_MAX,
} from "../../core/base/limits.ts";
import type {
  QuarantinedSibling,
  QuarantinePage,
  QuarantineQuery,
} from "../../replication/reaping/quarantine.ts";
import type { HttpDeps } from "../message/deps.ts";
import {
  type HttpRequest,
  jsonResponse,
  plainHeaders,
  segmentsResponse,
} from "../message/http-request.ts";
import { badRequest } from "../message/problem.ts";
import { quarantineDropBody } from "../openapi/admin-bodies.ts";
import type { Api } from "../openapi/api.ts";
import { json, response } from "../openapi/operation.ts";
import { parseQuery, type Query } from "../request/target.ts";
import { base64Field, jsonSegments } from "../response/value-source.ts";
import { readAdminBody } from "./admin-body.ts";
import type { AdminSteps } from "./administer.ts";
import { adminRoute, machineFor, type Route } from "./route.ts";

const ROWS_OPTIONS = ["cursor", "limit", "values", "namespaceId", "prefix", "key"];
/** An id has the key in base64, and two numbers. */
const DROP_BODY_BYTES_MAX = QUARANTINE_ROWS_MAX * 2 * KEY_BYTES_MAX;
const NAMESPACE_ID_MAX = 0xffff_ffff;

export const QUARANTINE_ROUTES: readonly Route[] = [
  adminRoute({
    method: "GET",
    path: "/v1/quarantine",
    access: "admin",
    audit: "quarantine.read",
    options: ["cursor"],
    handle: readValues,
    describe: () => ({
      id: "readQuarantine",
      tag: "Operations",
      summary: "This node's rows from a restored backup that may have been deleted since",
      parameters: ["cursor"],
      responses: { 200: response("A page of rows, with values in base64.", json("Quarantine")) },
      problems: [400, 403],
    }),
  }),
  adminRoute({
    method: "GET",
    path: "/v1/quarantine/rows",
    access: "admin",
    audit: "quarantine.read",
    options: ROWS_OPTIONS,
    handle: readRows,
    describe: () => ({
      id: "listQuarantine",
      tag: "Operations",
      summary: "The same in larger pages, with filters and damaged rows",
      parameters: [
        ...["quarantineCursor", "quarantineLimit", "quarantineValues"],
        ...["quarantineNamespace", "prefix", "quarantineKey"],
      ],
      responses: { 200: response("A page of rows, in ring order.", json("QuarantineRows")) },
      problems: [400, 403],
    }),
  }),
  adminRoute({
    method: "POST",
    path: "/v1/quarantine/drop",
    access: "admin",
    audit: "quarantine.drop",
    handle: dropRows,
    describe: () => ({
      id: "dropQuarantined",
      tag: "Operations",
      summary: "Remove rows from this node's quarantine for good",
      body: json("QuarantineDropRequest"),
      responses: { 200: response("The number of dropped rows.", json("QuarantineDrop")) },
      problems: [400, 403, 413, 503, 507],
    }),
  }),
];

/** Unlike `/rows`, it has no filters and omits damaged rows. */
async function readValues(deps: HttpDeps, req: HttpRequest, steps: AdminSteps): Promise<Response> {
  const cursor = parseQuery(req.query, ["cursor"]).get("cursor") ?? null;
  const page = pageOf(deps, req, steps, { cursor, limit: QUARANTINE_PAGE_ROWS, withValues: true });
  const rows = page.rows
    .filter(({ damaged }) => !damaged)
    .map(({ namespaceId, key, siblings }) => ({
      namespaceId,
      key,
      siblings: siblings.map(shown).map(({ valueBytes: _, ...sibling }) => sibling),
    }));
  return await jsonPageResponse(req, { rows, cursor: page.cursor });
}

async function readRows(deps: HttpDeps, req: HttpRequest, steps: AdminSteps): Promise<Response> {
  const page = pageOf(deps, req, steps, queryOf(parseQuery(req.query, ROWS_OPTIONS)));
  const rows = page.rows.map((row) => ({ ...row, siblings: row.siblings.map(shown) }));
  return await jsonPageResponse(req, { node: deps.membership.self, rows, cursor: page.cursor });
}

async function dropRows(deps: HttpDeps, req: HttpRequest, { note }: AdminSteps): Promise<Response> {
  refuseSharedAddress(deps, req);
  const { self } = deps.membership;
  const { node, ids } = await readAdminBody(req, quarantineDropBody(), DROP_BODY_BYTES_MAX);
  // Behind a load balancer, the ids may be those of another node's rows.
  if (node !== self) {
    throw badRequest(`This is node ${self}, not ${node}: send the request to that node's address`);
  }
  const dropped = await deps.quarantine.drop(ids);
  if (dropped === undefined) throw badRequest("Invalid id: want those of GET /v1/quarantine/rows");
  note.changes = { dropped };
  return jsonResponse(req, 200, { dropped } satisfies Api<"QuarantineDrop">);
}

function queryOf(options: Query): QuarantineQuery {
  const [key, prefix, values = "false"] = ["key", "prefix", "values"].map((n) => options.get(n));
  const cursor = options.get("cursor") ?? null;
  const id = countOf(options, "namespaceId", NAMESPACE_ID_MAX);
  if (values !== "true" && values !== "false")
    throw badRequest("Cannot read values: want true or false");
  if (key !== undefined) {
    if (id === undefined || prefix !== undefined || cursor !== null)
      throw badRequest("Cannot look up a key: want namespaceId with it, and no prefix or cursor");
    const fault = checkKeyText(key);
    if (fault !== null) throw badRequest(fault);
  }
  return {
    cursor,
    limit: countOf(options, "limit", QUARANTINE_ROWS_MAX) ?? QUARANTINE_ROWS_MAX,
    withValues: values === "true",
    namespace: id === undefined ? undefined : parseNamespaceId(id),
    prefix,
    key,
  };
}

function countOf(options: Query, name: string, most: number): number | undefined {
  const text = options.get(name);
  if (text === undefined) return undefined;
  if (/^[1-9]\d*$/.test(text) && Number(text) <= most) return Number(text);
  throw badRequest(`Cannot read ${name}: want a whole number from 1 to ${most}`);
}

function pageOf(
  deps: HttpDeps,
  req: HttpRequest,
  { note }: AdminSteps,
  query: QuarantineQuery,
): QuarantinePage {
  refuseSharedAddress(deps, req);
  note.series = { name: "", isFirst: query.cursor === null };
  const page = deps.quarantine.page(query);
  if (page === undefined) throw badRequest("Invalid cursor: want that of the previous page");
  return page;
}

/** The empty page of a random member would look like an empty quarantine. */
function refuseSharedAddress(deps: HttpDeps, req: HttpRequest): void {
  const { cores = 1, ownUrl } = deps.config;
  if (cores === 1 || machineFor(deps, req) === undefined) return;
  throw badRequest(
    `Each member of this machine has its own quarantine: use \`gyre quarantine\`, or ask each at its own port, such as ${ownUrl}${req.path}. /v1/cluster lists them as ownUrl`,
  );
}

function shown(sibling: QuarantinedSibling) {
  const { value, valueBytes } = sibling;
  return value === undefined ? sibling : { ...sibling, value: base64Field(value, valueBytes) };
}

/** The test of released names finds JSON fields through a function with "json" in its name that takes `unknown`. */
async function jsonPageResponse(req: HttpRequest, page: unknown): Promise<Response> {
  const headers = plainHeaders(req, "application/json");
  return await segmentsResponse(req, 200, headers, jsonSegments(page));
}
