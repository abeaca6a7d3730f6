import type { Permit } from "../../core/access/permit.ts";
import type { OperationLabel } from "../../service/metrics.ts";
import type { Access } from "../auth/auth.ts";
import type { HttpDeps, KeyDeps } from "../message/deps.ts";
import type { HttpRequest } from "../message/http-request.ts";
import type { Query } from "../request/target.ts";
import type { AdminSteps } from "../routes/administer.ts";

/** An authenticated request in either protocol. */
export interface Call {
  readonly deps: KeyDeps;
  readonly req: HttpRequest;
  readonly permit: Permit;
  readonly query: Query;
  /** Cloudflare's id of a namespace is its name. Each of these two is "" where the request has none. */
  readonly namespace: string;
  readonly key: string;
}

/** A request that runs as one administrative operation of the service. */
export interface AdminCall extends Call {
  readonly deps: HttpDeps;
  readonly steps: AdminSteps;
}

interface EndpointOf<Label, Given> {
  /** The label in metrics. */
  readonly operation: Label;
  /** Defaults to any valid token. The service checks the rights on keys. */
  readonly access?: Access;
  /** See Administration. */
  readonly audit?: string;
  /** The query options that it takes. */
  readonly options?: readonly string[];
  /** @throws HttpProblem, Refusal */
  readonly run: (call: Given) => Promise<Response>;
}

/** An endpoint for keys calls one operation of the service. */
export type Endpoint =
  EndpointOf<Exclude<OperationLabel, "other">, Call> | EndpointOf<"other", AdminCall>;

export type Methods<Each = Endpoint> = Partial<
  Readonly<Record<"GET" | "PUT" | "POST" | "DELETE", Each>>
>;

/** What a request's path and headers address. Both names are as sent, and not yet checked. */
export interface Resource {
  /** With placeholders, as in OpenAPI. */
  readonly path: string;
  readonly methods: Methods;
  readonly namespace: string | undefined;
  readonly rawKey: string | undefined;
}
