import type { Permit } from "../../core/access/permit.ts";
import type { Access, Auth } from "../auth/auth.ts";
import type { HttpDeps, KeyDeps, Machine } from "../message/deps.ts";
import type { HttpRequest } from "../message/http-request.ts";
import { parseQuery } from "../request/target.ts";
import type { Representations } from "../response/representation.ts";
import type { AdminSteps } from "./administer.ts";

type HandlerResult = Response | Promise<Response>;

interface RouteOf<Demanded, Handler> {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** As in OpenAPI: `{name}` is one segment, but a final `{key}` takes the rest of the path. */
  readonly path: string;
  /** Checked before the handler runs. There is no default. */
  readonly access: Demanded;
  /** See Administration. */
  readonly audit?: string | null | undefined;
  /** May throw HttpProblem or Refusal. */
  readonly handler: Handler;
}

/** Needs no token, and must reveal nothing about stored data. It is not an operation of the service. */
export type OpenRoute = RouteOf<"none", (req: HttpRequest) => HandlerResult>;
/** The handler calls one operation of the service. */
export type KeyRoute = RouteOf<Access, (req: HttpRequest, permit: Permit) => HandlerResult>;
/** The handler runs as one administrative operation. It must check the permit for any namespace that it shows. */
export type AdminRoute = RouteOf<
  Access,
  (req: HttpRequest, permit: Permit, steps: AdminSteps) => HandlerResult
>;
export type Route = OpenRoute | AdminRoute;

/** Shared by all routes; built once in app.ts. */
export interface KeyParts {
  readonly deps: KeyDeps;
  readonly auth: Auth;
  readonly representations: Representations;
}

/** For administration. */
export interface HttpParts extends KeyParts {
  readonly deps: HttpDeps;
}

/** Declares administrative routes, whose handlers get `deps` first. They refuse all query options but `options`. */
export function routesWith(deps: HttpDeps, options: readonly string[] = []) {
  return (
    method: Route["method"],
    path: string,
    access: Access,
    handle: (deps: HttpDeps, req: HttpRequest, steps: AdminSteps, permit: Permit) => HandlerResult,
    audit?: string | null,
  ): AdminRoute => {
    const handler: AdminRoute["handler"] = (req, permit, steps) => {
      parseQuery(req.query, options);
      return handle(deps, req, steps, permit);
    };
    return { method, path, access, audit, handler };
  };
}

/** The machine that the request is for. Undefined if it is for this node alone, as on a member's own port. */
export function machineFor({ machine }: HttpDeps, req: HttpRequest): Machine | undefined {
  return req.isOwnPort === true ? undefined : machine;
}
