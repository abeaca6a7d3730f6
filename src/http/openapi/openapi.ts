/**
 * The OpenAPI 3.1 document. Bodies come from zod schemas. Paths and parameters are listed by hand, because the hot path
 * parses requests without schemas; test/unit/http/openapi/openapi.test.ts compares them with the routes.
 */
import { PROBLEM_CODES } from "../message/problem.ts";
import {
  CLUSTER_BACKUP_OPERATIONS,
  NAMESPACE_OPERATIONS,
  REBALANCE_OPERATIONS,
  TOKEN_OPERATIONS,
} from "./admin-paths.ts";
import { cloudflareError, cloudflarePaths } from "./cloudflare-paths.ts";
import {
  inBothKeyForms,
  type Json,
  json,
  type Operations,
  operation,
  paths,
  ref,
  response,
} from "./operation.ts";
import { HEADERS, PARAMETERS } from "./parameters.ts";
import { jsonSchemas } from "./schemas.ts";

const READ_TERMS = [
  "keyOption",
  "consistency",
  "r",
  "sloppy",
  "conflict",
  "stale",
  "session",
  "timeout",
  "layout",
];
const WRITE_TERMS = [
  "keyOption",
  "consistency",
  "w",
  "sloppy",
  "conflict",
  "session",
  "layout",
  "timeout",
];
const READ_CONDITIONS = ["wantedTag", "wantedSince", "knownTag", "knownSince"];
const RANGE = ["range", "ifRange"];
const LIST_RANGE = ["prefix", "start", "end", "reverse"];
const WRITE_CONDITIONS = [
  "ifMatch",
  "ifNoneMatch",
  "idempotencyKey",
  "sequence",
  "issued",
  "writeId",
];
const KEY_PATH = ["ns", "key"];
const VALUE_HEADERS = [
  "ETag",
  "Gyre-Context",
  "Gyre-Session",
  "Gyre-Layout",
  "Gyre-Siblings",
  "Gyre-Deleted-Siblings",
  "Gyre-Acks",
  "Gyre-Metadata",
  "Gyre-Expires",
  "Gyre-Default-TTL",
  "Gyre-Revision",
  "Last-Modified",
  "Age",
  "Content-Security-Policy",
];
const WRITE_HEADERS = [
  "ETag",
  "Gyre-Context",
  "Gyre-Session",
  "Gyre-Layout",
  "Gyre-Siblings",
  "Gyre-Acks",
  "Gyre-Durability",
  "Gyre-Revision",
];

const PAGE_HEADERS = ["Content-Security-Policy", "Cross-Origin-Opener-Policy", "Referrer-Policy"];

const BYTES: Json = { "*/*": { schema: { type: "string", format: "binary" } } };

/** `body`: null for HEAD, which ignores Range. */
function getOperation(id: string, summary: string, body: Json | null): Json {
  const headers = [...VALUE_HEADERS, "Accept-Ranges"];
  const part = response("The requested range.", body, [...headers, "Content-Range"]);
  return operation({
    id,
    tag: "Keys",
    summary,
    parameters: [...KEY_PATH, ...READ_TERMS, ...READ_CONDITIONS, ...(body === null ? [] : RANGE)],
    responses: {
      200: response("The value, with its stored content type.", body, headers),
      ...(body === null ? {} : { 206: part }),
      300: response(
        "Two or more live siblings: one part for each, or JSON for `Accept: application/json`.",
        body === null
          ? null
          : { "multipart/mixed": { schema: { type: "string" } }, ...json("Siblings") },
        [...VALUE_HEADERS.slice(0, 7), "Gyre-Default-TTL", "Age", "Content-Security-Policy"],
      ),
      304: response("It still has one of the ETags in If-None-Match.", null, headers),
    },
    problems: [400, 403, 404, 412, 414, ...(body === null ? [] : [416]), 429, 500, 503],
  });
}

function changeOperation(): Json {
  const headers = [...WRITE_HEADERS, "Gyre-Expires"];
  const change = ["add", "min", "max", "windowMs", "atMs", "touch", "take", "ttl", "expires"];
  return operation({
    id: "changeKey",
    tag: "Keys",
    summary: "Add to a number, renew an expiry, or get and delete",
    description:
      "Needs exactly one of add, touch and take, and no body. An atomic namespace has all three, a counters " +
      "namespace has add, and a plain namespace responds with 405. The ttl of an add applies only if it creates " +
      "the key. Add and take need the rights read and write.",
    parameters: [...KEY_PATH, ...change, ...WRITE_TERMS, "context", ...WRITE_CONDITIONS],
    responses: {
      200: response("The sum of an add as decimal text, or the value that was taken.", BYTES, [
        ...headers,
        "Gyre-Metadata",
        "Content-Security-Policy",
      ]),
      204: response("Touched.", null, headers),
    },
    problems: [400, 403, 404, 405, 409, 412, 414, 422, 429, 500, 503, 507],
  });
}

function batchBody(schema: string): Json {
  const body = json(schema);
  return { ...body, "application/msgpack": body["application/json"] };
}

function batchResults(): Json {
  const headers = ["Gyre-Rate-Limit", "Gyre-Session", "Gyre-Layout"];
  return response("A result for each operation, in order.", batchBody("BatchAnswer"), headers);
}

function keyPaths(): Json {
  return inBothKeyForms("/v1/kv/{ns}", {
    get: getOperation("getKey", "Get a value", BYTES),
    head: getOperation("headKey", "The headers of a get", null),
    put: operation({
      id: "putKey",
      tag: "Keys",
      summary: "Put a value",
      description:
        "With Gyre-Context, the write replaces the versions that the context covers. Without it, the write " +
        "replaces what its coordinator holds. The response has a Gyre-Context only if the record then has a " +
        "single sibling. If-Match is a lock between coordinators only in an atomic namespace.",
      parameters: [
        ...KEY_PATH,
        ...WRITE_TERMS,
        "ttl",
        "expires",
        "context",
        "metadata",
        ...WRITE_CONDITIONS,
      ],
      body: BYTES,
      responses: { 204: response("Stored.", null, WRITE_HEADERS) },
      problems: [400, 403, 404, 408, 409, 412, 413, 414, 415, 422, 429, 500, 503, 507],
    }),
    post: changeOperation(),
    delete: operation({
      id: "deleteKey",
      tag: "Keys",
      summary: "Delete a value",
      description: "Writes a tombstone. Idempotent: the status is 204 even if the key was missing.",
      parameters: [...KEY_PATH, ...WRITE_TERMS, "context", ...WRITE_CONDITIONS],
      responses: { 204: response("Deleted.", null, WRITE_HEADERS.slice(1)) },
      problems: [400, 403, 404, 409, 412, 414, 422, 429, 500, 503, 507],
    }),
  });
}

function clusterPaths(): Json {
  const read = (
    id: string,
    summary: string,
    schema: string,
    parameters: readonly string[] = [],
  ) => ({
    get: operation({
      id,
      tag: "Cluster",
      summary,
      parameters,
      responses: { 200: response("As this node sees it now.", json(schema)) },
      problems:
        parameters.length === 0 ? [400, 403, 500, 503] : [400, 403, 404, 414, 429, 500, 503],
    }),
  });
  return {
    "/v1/cluster": read("getCluster", "Members and layout", "Cluster"),
    "/v1/cluster/ring": read("getRing", "The owners of each partition", "Ring"),
    "/v1/cluster/traffic": read("getTraffic", "Requests and round trips of each member", "Traffic"),
    "/v1/cluster/usage": read("getUsage", "Size and request rates of each namespace", "Usage"),
    "/v1/cluster/top": read("getTop", "The busiest keys, namespaces and tokens", "Top"),
    ...inBothKeyForms(
      "/v1/cluster/explain/{ns}",
      read("explainKey", "Where a key lives and why", "Explanation", [...KEY_PATH, "keyOption"]),
    ),
  };
}

const OPS_HEADERS: Readonly<Record<string, string[]>> = { readyz: ["Gyre-Majority"] };

function opsPaths(): Json {
  const read = (id: string, summary: string, type: string, problems: readonly number[]): Json => ({
    get: operation({
      id,
      isOpen: id !== "metrics",
      tag: "Operations",
      summary,
      responses: {
        200: response(
          summary,
          { [type]: { schema: { type: type === "application/json" ? "object" : "string" } } },
          type === "text/html" ? PAGE_HEADERS : (OPS_HEADERS[id] ?? []),
        ),
      },
      problems,
    }),
  });
  return {
    ...paths("Operations", {
      "POST /v1/backups": {
        id: "makeBackup",
        summary: "Back up this node on its own disk",
        responses: { 201: response("Its path and manifest.", json("Backup")) },
        problems: [400, 403, 404, 503],
      },
      "GET /v1/quarantine": {
        id: "readQuarantine",
        summary: "This node's rows from a restored backup that may have been deleted since",
        parameters: ["cursor"],
        responses: { 200: response("A page of rows, with values in base64.", json("Quarantine")) },
        problems: [400, 403],
      },
      "GET /v1/quarantine/rows": {
        id: "listQuarantine",
        summary: "The same in larger pages, with filters and damaged rows",
        parameters: [
          ...["quarantineCursor", "quarantineLimit", "quarantineValues"],
          ...["quarantineNamespace", "prefix", "quarantineKey"],
        ],
        responses: { 200: response("A page of rows, in ring order.", json("QuarantineRows")) },
        problems: [400, 403],
      },
      "POST /v1/quarantine/drop": {
        id: "dropQuarantined",
        summary: "Remove rows from this node's quarantine for good",
        body: json("QuarantineDropRequest"),
        responses: { 200: response("The number of dropped rows.", json("QuarantineDrop")) },
        problems: [400, 403, 413, 503, 507],
      },
    }),
    "/livez": read("livez", "The process is alive", "text/plain", [400, 403, 503]),
    "/readyz": read("readyz", "The node is ready to serve requests", "text/plain", [400, 403, 503]),
    "/metrics": read("metrics", "Prometheus metrics", "text/plain", [400, 403, 503]),
    "/openapi.json": read("openapi", "This document", "application/json", [400, 403]),
    "/docs": read("docs", "This document as a web page", "text/html", [403]),
    "/": read("dashboard", "The dashboard", "text/html", [403]),
  };
}

export function openApiDocument(version: string): Json {
  return {
    openapi: "3.1.0",
    info: {
      title: "Gyre",
      version,
      summary: "A self-hosted, multi-region key-value store for edge applications.",
      description:
        "Unknown or malformed options are refused with 400, never ignored. " +
        "Errors are application/problem+json (RFC 9457) with a stable `code`, except on Cloudflare's routes.",
    },
    security: [{ clientToken: [] }],
    paths: {
      ...keyPaths(),
      ...paths("Keys", MULTI_KEY_OPERATIONS),
      ...paths("Namespaces", NAMESPACE_OPERATIONS),
      ...clusterPaths(),
      ...paths("Cluster", REBALANCE_OPERATIONS),
      ...paths("Access tokens", TOKEN_OPERATIONS),
      ...opsPaths(),
      ...paths("Operations", CLUSTER_BACKUP_OPERATIONS),
      ...cloudflarePaths(),
    },
    components: {
      parameters: PARAMETERS,
      headers: HEADERS,
      schemas: jsonSchemas(),
      responses: { ...problemResponses(), cloudflareError: cloudflareError() },
      securitySchemes: {
        clientToken: {
          type: "http",
          scheme: "bearer",
          description: "An access token from `gyre token create`. An open cluster needs none.",
        },
      },
    },
  };
}

/** By status. The 404 of a key describes its record, so that a write can replace what was deleted. */
const PROBLEM_HEADERS: Readonly<Record<number, readonly string[]>> = {
  401: ["WWW-Authenticate"],
  403: ["WWW-Authenticate"],
  404: [
    "Gyre-Context",
    "Gyre-Session",
    "Gyre-Layout",
    "Gyre-Siblings",
    "Gyre-Deleted-Siblings",
    "Gyre-Acks",
    "Gyre-Durability",
    "Age",
  ],
  405: ["Allow"],
  412: ["ETag"],
  416: ["Content-Range"],
  429: ["Retry-After"],
  503: ["Retry-After", "Gyre-Timeout"],
};

/** One response per error status, listing its codes. */
function problemResponses(): Json {
  const byStatus = Map.groupBy(Object.entries(PROBLEM_CODES), ([, { status }]) => status);
  const content = { "application/problem+json": { schema: ref("schemas", "Problem") } };
  const responses = [...byStatus].map(([status, same]) => {
    const description = same.map(([code, { title }]) => `\`${code}\`: ${title}.`).join(" ");
    return [`problem${status}`, response(description, content, PROBLEM_HEADERS[status])];
  });
  return Object.fromEntries(responses);
}

/** OpenAPI 3.1 cannot describe the items of a stream, so an extension names the schema of each event's data. */
const STREAM: Json = {
  schema: { type: "string" },
  "x-events": {
    put: ref("schemas", "WatchPut"),
    delete: ref("schemas", "WatchDelete"),
    sync: ref("schemas", "WatchSync"),
    reset: { type: "object", properties: {} },
    end: ref("schemas", "Problem"),
  },
};

const MULTI_KEY_OPERATIONS: Operations = {
  "GET /v1/keys/{ns}": {
    id: "listKeys",
    summary: "List keys in byte order",
    description:
      "Reads the owners of each partition that the consistency level needs, so a page is never partial.",
    parameters: [
      "ns",
      ...LIST_RANGE,
      "limit",
      "cursor",
      "listConsistency",
      "conflict",
      "listValues",
      "session",
      "timeout",
    ],
    responses: {
      200: response(
        "A page. A short or empty one need not be the last. MessagePack needs values=true.",
        batchBody("KeyPage"),
        ["Gyre-Session"],
      ),
    },
    problems: [400, 403, 404, 414, 422, 429, 500, 503],
  },
  "POST /v1/batch/{ns}": {
    id: "batch",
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
      "layout",
      "writeId",
    ],
    body: batchBody("BatchRequest"),
    responses: { 200: batchResults() },
    problems: [400, 403, 404, 408, 413, 415, 429, 500, 503],
  },
  "POST /v1/transaction/{ns}": {
    id: "transaction",
    summary: "Write or read up to 32 keys as one",
    description:
      "Needs an atomic namespace with `transactions`. Either puts, deletes, adds and checks, which all take effect " +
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
      "layout",
      "idempotencyKey",
      "sequence",
      "issued",
      "writeId",
    ],
    body: batchBody("TransactionRequest"),
    responses: {
      200: response(
        "The revision of a commit, or the results of gets.",
        batchBody("TransactionResponse"),
        ["Gyre-Session", "Gyre-Layout", "Gyre-Durability"],
      ),
    },
    problems: [400, 403, 404, 408, 409, 412, 413, 415, 422, 429, 500, 503, 507],
  },
  "GET /v1/watch/{ns}": {
    id: "watch",
    summary: "Watch a key or a prefix",
    description:
      "Server-sent events, each with JSON as its data. `put` and `delete` carry the latest state of a changed key, " +
      "at least once. `sync` says that the reader has every write from before its `atMs`, and has the id to resume " +
      "from at any node. `reset` voids that id. `end` carries a problem document, and closes the stream.",
    parameters: ["ns", "prefix", "watchKey", "state", "values", "beat", "expiries", "lastEventId"],
    responses: {
      200: response("The stream.", { "text/event-stream": STREAM }, ["X-Accel-Buffering"]),
    },
    problems: [400, 403, 404, 414, 429, 500, 503],
  },
};
