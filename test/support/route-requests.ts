/** A valid request for every route, for the tests that try them all. */
import { CLOUDFLARE_NAMESPACES } from "../../src/http/message/paths.ts";
import type { Route } from "../../src/http/routes/route.ts";
import { NODE_A } from "./http-world.ts";

export interface RouteRequest {
  readonly query?: string;
  readonly body?: string;
}

const TITLE = { body: '{"title":"A title"}' };

/** The administrative routes that refuse a request without a body or an option. */
export const ADMIN_REQUESTS: Readonly<Record<string, RouteRequest>> = {
  "POST /v1/cluster/apply": { body: '{"plan":"join@1"}' },
  "POST /v1/cluster/force": { body: '{"lost":[]}' },
  "PUT /v1/cluster/copy-rate": { body: '{"bytesPerSecond":1048576}' },
  "POST /v1/cluster/backup/records": { query: `restore=${"0".repeat(32)}` },
  "POST /v1/cluster/backup/changes": { body: '{"since":{},"cursor":null}' },
  "POST /v1/cluster/backup/tokens": { body: '{"tokens":[]}' },
  "POST /v1/quarantine/drop": { body: JSON.stringify({ node: NODE_A, ids: [] }) },
  "POST /v1/tokens": { body: '{"grants":[{"allow":["read"],"namespace":"default"}]}' },
  "POST /v1/grants/reinstate": { body: '{"namespace":"default","deletedId":2}' },
  [`POST ${CLOUDFLARE_NAMESPACES}`]: TITLE,
  [`PUT ${CLOUDFLARE_NAMESPACES}/{ns}`]: TITLE,
};

/** Such as `GET /v1/tokens`. */
export function nameOf({ method, path }: Route): string {
  return `${method} ${path}`;
}

/** The path of the route `name`, with `values` for its placeholders, and the query. */
export function targetOf(
  name: string,
  values: Readonly<Record<string, string>>,
  query?: string,
): string {
  const template = name.split(" ")[1] ?? "";
  const path = template.replaceAll(/\{(\w+)\}/g, (_, placeholder) => values[placeholder] ?? "a");
  return query === undefined ? path : `${path}?${query}`;
}
