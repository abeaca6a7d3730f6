/**
 * The OpenAPI 3.1 document. Each route describes itself, and bodies come from zod schemas. Parameters are listed by
 * hand, because the hot path parses requests without schemas; test/unit/http/openapi/openapi.test.ts compares them with
 * the routes.
 */
import { PROBLEM_CODES } from "../message/problem.ts";
import { cloudflareError } from "./cloudflare-schemas.ts";
import { type DescribedRoute, type Json, pathsOf, ref, response } from "./operation.ts";
import { HEADERS, PARAMETERS } from "./parameters.ts";
import { jsonSchemas } from "./schemas.ts";

export function openApiDocument(version: string, routes: readonly DescribedRoute[]): Json {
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
    paths: pathsOf(routes),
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
