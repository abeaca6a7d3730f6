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
import { HttpChangeInput, HttpKeyInput, HttpWriteInput } from "../request/key-input.ts";
import { parseKeyPath } from "../request/key-path.ts";
import { GetResponses } from "./get-responses.ts";
import type { KeyParts, KeyRoute } from "./route.ts";
import { writeResponse } from "./write-responses.ts";

export const GET_OPTIONS = ["key", "consistency", "r", "sloppy", "conflict", "stale"] as const;
export const DELETE_OPTIONS = ["key", "consistency", "w", "sloppy", "conflict"] as const;
export const PUT_OPTIONS = [...DELETE_OPTIONS, "ttl", "expires"] as const;
export const POST_OPTIONS = [
  ...PUT_OPTIONS,
  "add",
  "min",
  "max",
  "windowMs",
  "atMs",
  "touch",
  "take",
] as const;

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

  routes(): readonly KeyRoute[] {
    const path = "/v1/kv/{ns}/{key}";
    // The app calls `handle` directly, which gets the permit itself.
    const handler = (req: HttpRequest): Response | Promise<Response> => this.handle(req);
    return [
      { method: "GET", path, access: "read", handler },
      { method: "PUT", path, access: "write", handler },
      { method: "DELETE", path, access: "write", handler },
      { method: "POST", path, access: "write", handler },
    ];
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
