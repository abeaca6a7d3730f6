/** Health checks, metrics, the API description and the dashboard. */
import { base64Encode, utf8Encode } from "../../core/base/bytes.ts";
import type { Metric } from "../../core/base/metrics.ts";
import { dashboardPage } from "../../dashboard/page.ts";
import type { HttpDeps } from "../message/deps.ts";
import { type HttpRequest, plainHeaders, respond } from "../message/http-request.ts";
import { HttpProblem } from "../message/problem.ts";
import { docsPage } from "../openapi/docs-page.ts";
import { openApiDocument } from "../openapi/openapi.ts";
import { type Json, type Operation, response } from "../openapi/operation.ts";
import { parseQuery } from "../request/target.ts";
import { METRICS_CONTENT_TYPE, renderMetrics } from "../response/metrics-text.ts";
import { adminRoute, type HttpParts, machineFor, type OpenHandler, type Route } from "./route.ts";

const TEXT = "text/plain; charset=utf-8";
const NO_SUPERVISOR = "The supervisor of this machine does not respond";
const PAGE_HEADERS = ["Content-Security-Policy", "Cross-Origin-Opener-Policy", "Referrer-Policy"];

/** A page whose script and style are inline. */
export interface Page {
  readonly html: string;
  readonly script: string;
  readonly style: string;
}

export const OPS_ROUTES: readonly Route[] = [
  {
    kind: "open",
    method: "GET",
    path: "/livez",
    access: "none",
    createHandler:
      ({ deps }) =>
      (req) =>
        readAlive(deps, req),
    describe: () => ({
      ...plainOperation("livez", "The process is alive", "text/plain"),
      problems: [400, 403, 503],
    }),
  },
  {
    kind: "open",
    method: "GET",
    path: "/readyz",
    access: "none",
    createHandler:
      ({ deps }) =>
      (req) =>
        readReady(deps, req),
    describe: () => ({
      ...plainOperation("readyz", "The node is ready to serve requests", "text/plain", [
        "Gyre-Majority",
      ]),
      problems: [400, 403, 503],
    }),
  },
  adminRoute({
    method: "GET",
    path: "/metrics",
    access: "metrics",
    handle: readMetrics,
    describe: () => ({
      ...plainOperation("metrics", "Prometheus metrics", "text/plain"),
      problems: [400, 403, 503],
    }),
  }),
  {
    kind: "open",
    method: "GET",
    path: "/openapi.json",
    access: "none",
    createHandler: openApiHandler,
    describe: () => ({
      ...plainOperation("openapi", "This document", "application/json"),
      problems: [400, 403],
    }),
  },
  {
    kind: "open",
    method: "GET",
    path: "/docs",
    access: "none",
    createHandler: (parts) => pageHandler(parts.deps, () => docsPage(documentOf(parts))),
    describe: () => ({
      ...plainOperation("docs", "This document as a web page", "text/html", PAGE_HEADERS),
      problems: [403],
    }),
  },
  {
    kind: "open",
    method: "GET",
    path: "/",
    access: "none",
    createHandler: ({ deps }) => pageHandler(deps, dashboardPage),
    describe: () => ({
      ...plainOperation("dashboard", "The dashboard", "text/html", PAGE_HEADERS),
      problems: [403],
    }),
  },
];

/** Describes a route whose response has no schema of its own. */
function plainOperation(
  id: string,
  summary: string,
  contentType: string,
  headers: readonly string[] = [],
): Omit<Operation, "problems"> {
  const schema = { type: contentType === "application/json" ? "object" : "string" };
  const responses = { 200: response(summary, { [contentType]: { schema } }, headers) };
  return { id, tag: "Operations", summary, responses };
}

function documentOf({ deps, routes }: HttpParts): Json {
  return openApiDocument(deps.nodeInfo().version, routes);
}

function openApiHandler(parts: HttpParts): OpenHandler {
  const text = once(() => `${JSON.stringify(documentOf(parts), null, 2)}\n`);
  return (req) => {
    parseQuery(req.query, []);
    return respond(req, 200, plainHeaders(req, "application/json"), text());
  };
}

/** Of this node alone. */
export function ownMetrics({ counters, service }: HttpDeps): Metric[] {
  const ofService = [...service.metrics.collect(), ...service.staleCache.collect()];
  return [...counters.flatMap((source) => source()), ...ofService];
}

async function readAlive(deps: HttpDeps, req: HttpRequest): Promise<Response> {
  parseQuery(req.query, []);
  if ((await machineFor(deps, req)?.isAlive()) === false) throw notReady(NO_SUPERVISOR);
  return respond(req, 200, plainHeaders(req, TEXT), "ok\n");
}

/** Ready means that this node can serve requests; live only means that it responds. */
async function readReady(deps: HttpDeps, req: HttpRequest): Promise<Response> {
  parseQuery(req.query, []);
  const machine = machineFor(deps, req);
  const { ready, reason } = machine === undefined ? deps.ready() : await machine.ready();
  if (!ready) throw notReady(reason ?? "The node has not finished starting");
  const headers = plainHeaders(req, TEXT);
  // The status stays 200, because a node that is cut off still serves what needs no majority.
  headers["gyre-majority"] = deps.majority();
  return respond(req, 200, headers, "ok\n");
}

async function readMetrics(deps: HttpDeps, req: HttpRequest): Promise<Response> {
  const machine = machineFor(deps, req);
  const metrics = machine === undefined ? ownMetrics(deps) : await machine.metrics();
  // This member's own counters would look like a reset of the machine's.
  if (metrics === null) throw notReady(NO_SUPERVISOR);
  return respond(req, 200, plainHeaders(req, METRICS_CONTENT_TYPE), renderMetrics([() => metrics]));
}

function notReady(reason: string): HttpProblem {
  return new HttpProblem("not_ready", reason, { headers: { "retry-after": "1" } });
}

/** The CSP allows the page's own script and style by hash, so a stored value can never run as a script here. */
function pageHandler(deps: HttpDeps, make: () => Page): OpenHandler {
  const page = once(make);
  const policy = once(() => policyOf(deps, page()));
  return (req) => {
    const headers = plainHeaders(req, "text/html; charset=utf-8");
    headers["content-security-policy"] = policy();
    headers["referrer-policy"] = "no-referrer";
    headers["cross-origin-opener-policy"] = "same-origin";
    return respond(req, 200, headers, page().html);
  };
}

function policyOf(deps: HttpDeps, page: Page): string {
  const { crypto } = deps.env;
  const hash = (source: string): string =>
    source === "" ? "'none'" : `'sha256-${base64Encode(crypto.sha256(utf8Encode(source)))}'`;
  return [
    "default-src 'none'",
    `script-src ${hash(page.script)}`,
    `style-src ${hash(page.style)}`,
    "connect-src 'self'",
    "img-src data:",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
  ].join("; ");
}

/** Pages are built lazily: most nodes are never asked, and the simulator starts thousands of nodes. */
function once<T>(make: () => T): () => T {
  let made: { readonly value: T } | null = null;
  return () => {
    made ??= { value: make() };
    return made.value;
  };
}
