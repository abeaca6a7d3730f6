/** Health checks, metrics, the API description and the dashboard. */
import { base64Encode, utf8Encode } from "../../core/base/bytes.ts";
import { dashboardPage } from "../../dashboard/page.ts";
import type { HttpDeps } from "../message/deps.ts";
import { type HttpRequest, plainHeaders, respond } from "../message/http-request.ts";
import { HttpProblem } from "../message/problem.ts";
import { docsPage } from "../openapi/docs-page.ts";
import { openApiDocument } from "../openapi/openapi.ts";
import { parseQuery } from "../request/target.ts";
import { METRICS_CONTENT_TYPE, renderMetrics } from "../response/metrics-text.ts";
import type { HttpParts, OpenRoute, Route } from "./route.ts";

const TEXT = "text/plain; charset=utf-8";

/** A page whose script and style are inline. */
export interface Page {
  readonly html: string;
  readonly script: string;
  readonly style: string;
}

export function opsRoutes({ deps }: HttpParts): readonly Route[] {
  // Built lazily: most nodes are never asked, and the simulator starts thousands of nodes.
  const document = once(() => openApiDocument(deps.nodeInfo().version));
  const openApi = once(() => `${JSON.stringify(document(), null, 2)}\n`);
  const { service } = deps;
  const sources = [
    ...deps.counters,
    () => service.metrics.collect(),
    () => service.staleCache.collect(),
  ];
  const get = (path: string, access: "none" | "metrics", handler: OpenRoute["handler"]) =>
    ({ method: "GET", path, access, handler }) as const;
  const alive = text(TEXT, () => "ok\n");
  const metrics = text(METRICS_CONTENT_TYPE, () => renderMetrics(sources));
  const docs = pageHandler(deps, () => docsPage(document()));
  return [
    get("/livez", "none", alive),
    get("/readyz", "none", (req) => readReady(deps, req)),
    get("/metrics", "metrics", metrics),
    get("/openapi.json", "none", text("application/json", openApi)),
    get("/docs", "none", docs),
    get("/", "none", pageHandler(deps, dashboardPage)),
  ];
}

/** Ready means that this node can serve requests; live only means that it responds. */
function readReady(deps: HttpDeps, req: HttpRequest): Response {
  parseQuery(req.query, []);
  const { ready, reason } = deps.ready();
  if (ready) return respond(req, 200, plainHeaders(req, TEXT), "ok\n");
  throw new HttpProblem("not_ready", reason ?? "The node has not finished starting", {
    headers: { "retry-after": "1" },
  });
}

/** The CSP allows the page's own script and style by hash, so a stored value can never run as a script here. */
function pageHandler(deps: HttpDeps, make: () => Page): OpenRoute["handler"] {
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

function once<T>(make: () => T): () => T {
  let made: { readonly value: T } | null = null;
  return () => {
    made ??= { value: make() };
    return made.value;
  };
}

function text(contentType: string, render: () => string): OpenRoute["handler"] {
  return (req) => {
    parseQuery(req.query, []);
    return respond(req, 200, plainHeaders(req, contentType), render());
  };
}
