import type { Permit } from "../../core/access/permit.ts";
import type { Operation } from "../../service/metrics.ts";
import type { Access } from "../auth/auth.ts";
import type { HttpDeps } from "../message/deps.ts";
import type { HttpRequest } from "../message/http-request.ts";
import type { Query } from "../request/target.ts";

/** An authenticated request in either protocol. */
export interface Call {
  readonly deps: HttpDeps;
  readonly req: HttpRequest;
  readonly permit: Permit;
  readonly query: Query;
  /** Cloudflare's id of a namespace is its name. Each of these two is "" where the request has none. */
  readonly namespace: string;
  readonly key: string;
}

export interface Endpoint {
  /** The label in metrics. */
  readonly operation: Operation;
  /** Defaults to any valid token. The service checks the rights on keys. */
  readonly access?: Access;
  /** The query options that it takes. */
  readonly options?: readonly string[];
  /** @throws HttpProblem, Refusal */
  readonly run: (call: Call) => Promise<Response>;
}

export type Methods = Partial<Readonly<Record<"GET" | "PUT" | "POST" | "DELETE", Endpoint>>>;

/** What a request's path and headers address. Both names are as sent, and not yet checked. */
export interface Resource {
  readonly methods: Methods;
  readonly namespace: string | undefined;
  readonly rawKey: string | undefined;
}
