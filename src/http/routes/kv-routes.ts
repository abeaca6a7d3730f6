/** All methods of `/v1/kv/{ns}/{key}`. The hot path: no URL object, schema library or middleware. */
import type { Permit } from "../../core/access/permit.ts";
import type { OperationLabel } from "../../service/metrics.ts";
import type { ReadOutcome } from "../../service/outcomes.ts";
import type { Service } from "../../service/service.ts";
import type { Auth } from "../auth/auth.ts";
import { releaseBody } from "../body/body.ts";
import type { KeyDeps } from "../message/deps.ts";
import { type HttpRequest, problemResponse, thrownResponse } from "../message/http-request.ts";
import { KV_PREFIX } from "../message/paths.ts";
import { HttpProblem, PLAIN_KEY_METHODS } from "../message/problem.ts";
import { type Json, json, type Operation, response } from "../openapi/operation.ts";
import { HttpChangeInput, HttpKeyInput, HttpWriteInput } from "../request/key-input.ts";
import { parseKeyPath } from "../request/key-path.ts";
import { GetResponses } from "./get-responses.ts";
import type { KeyParts, Route } from "./route.ts";
import { writeResponse } from "./write-responses.ts";

export const GET_OPTIONS = ["key", "consistency", "r", "sloppy", "conflict", "stale"] as const;
const WRITE_OPTIONS = ["key", "consistency", "w", "sloppy", "conflict"] as const;
export const DELETE_OPTIONS = [...WRITE_OPTIONS, "ignoreTouches"] as const;
export const PUT_OPTIONS = [...DELETE_OPTIONS, "ttl", "expires", "keepTtl"] as const;
export const POST_OPTIONS = [
  ...WRITE_OPTIONS,
  "ttl",
  "expires",
  "add",
  "min",
  "max",
  "windowMs",
  "atMs",
  "touch",
  "ifTtlBelow",
  "take",
] as const;

const READ_TERMS = [
  "keyOption",
  "consistency",
  "r",
  "sloppy",
  "conflict",
  "stale",
  "session",
  "timeout",
  "echo",
  "cluster",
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
  "echo",
  "cluster",
];
const READ_CONDITIONS = ["wantedTag", "wantedSince", "knownTag", "knownSince"];
const RANGE = ["range", "ifRange"];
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
  "Gyre-Touches",
  "Gyre-Default-Consistency",
  "Gyre-Revision",
  "Gyre-Size",
  "Gyre-Echo",
  "Gyre-Cluster",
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
  "Gyre-Echo",
  "Gyre-Cluster",
];

const BYTES: Json = { "*/*": { schema: { type: "string", format: "binary" } } };

export const KV_ROUTES: readonly Route[] = [
  {
    kind: "direct",
    method: "GET",
    path: "/v1/kv/{ns}/{key}",
    access: "read",
    describe: () => ({
      ...getOperation("getKey", "Get a value", BYTES),
      head: getOperation("headKey", "The headers of a get", null),
    }),
  },
  {
    kind: "direct",
    method: "PUT",
    path: "/v1/kv/{ns}/{key}",
    access: "write",
    describe: () => ({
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
        "ignoreTouches",
        "keepTtl",
      ],
      body: BYTES,
      responses: { 204: response("Stored.", null, WRITE_HEADERS) },
      problems: [400, 403, 404, 408, 409, 412, 413, 414, 415, 422, 423, 429, 500, 503, 507],
    }),
  },
  {
    kind: "direct",
    method: "POST",
    path: "/v1/kv/{ns}/{key}",
    access: "write",
    describe: changeOperation,
  },
  {
    kind: "direct",
    method: "DELETE",
    path: "/v1/kv/{ns}/{key}",
    access: "write",
    describe: () => ({
      id: "deleteKey",
      tag: "Keys",
      summary: "Delete a value",
      description: "Writes a tombstone. Idempotent: the status is 204 even if the key was missing.",
      parameters: [...KEY_PATH, ...WRITE_TERMS, "context", ...WRITE_CONDITIONS, "ignoreTouches"],
      responses: { 204: response("Deleted.", null, WRITE_HEADERS.slice(1)) },
      problems: [400, 403, 404, 409, 412, 414, 422, 423, 429, 500, 503, 507],
    }),
  },
];

/** `body`: null for HEAD, which ignores Range. */
function getOperation(id: string, summary: string, body: Json | null): Operation {
  const headers = [...VALUE_HEADERS, "Accept-Ranges"];
  const part = response("The requested range.", body, [...headers, "Content-Range"]);
  return {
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
        [
          ...VALUE_HEADERS.slice(0, 7),
          "Gyre-Default-TTL",
          "Gyre-Default-Consistency",
          "Age",
          "Content-Security-Policy",
        ],
      ),
      304: response("It still has one of the ETags in If-None-Match.", null, headers),
    },
    problems: [400, 403, 404, 412, 414, ...(body === null ? [] : [416]), 423, 429, 500, 503],
  };
}

function changeOperation(): Operation {
  const headers = [...WRITE_HEADERS, "Gyre-Expires"];
  const change = [
    "add",
    "min",
    "max",
    "windowMs",
    "atMs",
    "touch",
    "ifTtlBelow",
    "take",
    "ttl",
    "expires",
  ];
  return {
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
        "Gyre-Size",
        "Content-Security-Policy",
      ]),
      204: response("Touched.", null, headers),
    },
    problems: [400, 403, 404, 405, 409, 412, 414, 422, 423, 429, 500, 503, 507],
  };
}

/** Serves KV_ROUTES. */
export class KvRoutes {
  readonly #deps: KeyDeps;
  readonly #auth: Auth;
  readonly #service: Service;
  readonly #responses: GetResponses;

  constructor(parts: KeyParts) {
    this.#deps = parts.deps;
    this.#auth = parts.auth;
    this.#service = parts.deps.service;
    this.#responses = new GetResponses(parts);
  }

  /** Never throws or rejects. Returns a promise only if it must wait. */
  handle(req: HttpRequest): Response | Promise<Response> {
    if (req.method === "PUT") return this.#write("put", req);
    if (req.method === "DELETE") return this.#write("delete", req);
    if (req.method !== "GET" && req.method !== "HEAD") {
      return req.method === "POST" ? this.#change(req) : this.#refuseMethod(req);
    }
    try {
      const permit = this.#auth.enter(req, "any-token");
      const outcome =
        permit instanceof Promise
          ? permit.then((late) => this.#read(req, late))
          : this.#read(req, permit);
      if (outcome instanceof Promise) return this.#readLater(req, outcome);
      const response = this.#responses.of(req, outcome);
      if (response instanceof Promise) return this.#readLater(req, response);
      return this.#counted("get", req, response);
    } catch (error) {
      return this.#counted("get", req, thrownResponse(req, error));
    }
  }

  #read(req: HttpRequest, permit: Permit): ReadOutcome | Promise<ReadOutcome> {
    const path = parseKeyPath(req, KV_PREFIX, GET_OPTIONS);
    return this.#service.get(permit, new HttpKeyInput(req, path));
  }

  async #readLater(req: HttpRequest, pending: Promise<ReadOutcome | Response>): Promise<Response> {
    let response: Response;
    try {
      const result = await pending;
      const rendered = "kind" in result ? this.#responses.of(req, result) : result;
      response = rendered instanceof Promise ? await rendered : rendered;
    } catch (error) {
      response = thrownResponse(req, error);
    }
    return this.#counted("get", req, response);
  }

  /** Never rejects. This is one async function, because each further one would cost microtasks. */
  async #write(operation: "put" | "delete", req: HttpRequest): Promise<Response> {
    let response: Response;
    try {
      const entered = this.#auth.enter(req, "any-token");
      const permit = entered instanceof Promise ? await entered : entered;
      const options = operation === "put" ? PUT_OPTIONS : DELETE_OPTIONS;
      const input = new HttpWriteInput(req, parseKeyPath(req, KV_PREFIX, options));
      response = writeResponse(this.#deps, req, await this.#service[operation](permit, input));
    } catch (error) {
      response = thrownResponse(req, error);
    } finally {
      releaseBody(req);
    }
    return this.#counted(operation, req, response);
  }

  /** Never rejects. */
  async #change(req: HttpRequest): Promise<Response> {
    let operation: OperationLabel = "other";
    let response: Response;
    try {
      const entered = this.#auth.enter(req, "any-token");
      const permit = entered instanceof Promise ? await entered : entered;
      const input = new HttpChangeInput(req, parseKeyPath(req, KV_PREFIX, POST_OPTIONS));
      operation = input.named ?? "other";
      response = writeResponse(this.#deps, req, await this.#service.change(permit, input));
    } catch (error) {
      response = thrownResponse(req, error);
    }
    return this.#counted(operation, req, response);
  }

  #refuseMethod(req: HttpRequest): Response {
    // The kind of the namespace is not looked up for a caller that has not authenticated.
    const detail = `Want one of ${PLAIN_KEY_METHODS}, or POST in an atomic or counters namespace`;
    const headers = { allow: PLAIN_KEY_METHODS };
    const problem = new HttpProblem("method_not_allowed", detail, { headers });
    return this.#counted("other", req, problemResponse(req, problem));
  }

  #counted(operation: OperationLabel, req: HttpRequest, response: Response): Response {
    this.#service.metrics.count(operation, response.status, req.startedMs);
    return response;
  }
}
