import type { Permit } from "../../core/access/permit.ts";
import type { Access, Auth } from "../auth/auth.ts";
import type { HttpDeps, KeyDeps, Machine } from "../message/deps.ts";
import type { HttpRequest } from "../message/http-request.ts";
import type { Operation } from "../openapi/operation.ts";
import type { Representations } from "../response/representation.ts";
import type { AdminSteps } from "./administer.ts";

type HandlerResult = Response | Promise<Response>;

export type OpenHandler = (req: HttpRequest) => HandlerResult;
export type KeyHandler = (req: HttpRequest, permit: Permit) => HandlerResult;
export type AdminHandler = (req: HttpRequest, permit: Permit, steps: AdminSteps) => HandlerResult;

interface Declaration<Demanded> {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** As in OpenAPI: `{name}` is one segment, but a final `{key}` takes the rest of the path. */
  readonly path: string;
  /** Checked before the handler runs. There is no default. */
  readonly access: Demanded;
  /** For /openapi.json and the manual. It is a function, so that a node's start builds no description. */
  readonly describe: () => Operation;
}

interface Handled<Handler> {
  /** Called once for each node. The handler may throw HttpProblem or Refusal. */
  readonly createHandler: (parts: HttpParts) => Handler;
}

/** Needs no token, and must reveal nothing about stored data. It is not an operation of the service. */
interface OpenRoute extends Declaration<"none">, Handled<OpenHandler> {
  readonly kind: "open";
}

/** The handler calls one operation of the service. */
interface KeyRoute extends Declaration<Access>, Handled<KeyHandler> {
  readonly kind: "keys";
}

/** The handler runs as one administrative operation. It must check the permit for any namespace that it shows. */
export interface AdminRoute extends Declaration<Access>, Handled<AdminHandler> {
  readonly kind: "admin";
  /** See Administration. */
  readonly audit?: string | null;
  /** The query options that it takes. All others are refused. */
  readonly options?: readonly string[];
}

/** Bypasses the router. The app recognises its path, and calls code that gets the permit itself. */
interface DirectRoute extends Declaration<Access> {
  readonly kind: "direct";
}

export type RoutedRoute = OpenRoute | KeyRoute | AdminRoute;
export type Route = RoutedRoute | DirectRoute;

/** Shared by all routes; built once in app.ts. */
export interface KeyParts {
  readonly deps: KeyDeps;
  readonly auth: Auth;
  readonly representations: Representations;
}

/** For administration. */
export interface HttpParts extends KeyParts {
  readonly deps: HttpDeps;
  readonly routes: readonly Route[];
}

interface StatelessAdminRoute extends Omit<AdminRoute, "kind" | "createHandler"> {
  readonly handle: (
    deps: HttpDeps,
    req: HttpRequest,
    steps: AdminSteps,
    permit: Permit,
  ) => HandlerResult;
}

/** Declares an administrative route that keeps no state between requests. */
export function adminRoute({ handle, ...declared }: StatelessAdminRoute): AdminRoute {
  const createHandler =
    ({ deps }: HttpParts): AdminHandler =>
    (req, permit, steps) =>
      handle(deps, req, steps, permit);
  return { ...declared, kind: "admin", createHandler };
}

/** The machine that the request is for. Undefined if it is for this node alone, as on a member's own port. */
export function machineFor({ machine }: HttpDeps, req: HttpRequest): Machine | undefined {
  return req.isOwnPort === true ? undefined : machine;
}
