import { describe, expect, test } from "bun:test";
import { REST_PATHS } from "../../../../src/http/cloudflare/rest.ts";
import { CLOUDFLARE_NAMESPACES } from "../../../../src/http/message/paths.ts";
import { PROBLEM_CODES } from "../../../../src/http/message/problem.ts";
import { openApiDocument } from "../../../../src/http/openapi/openapi.ts";
import type { Json } from "../../../../src/http/openapi/operation.ts";
import { PARAMETERS } from "../../../../src/http/openapi/parameters.ts";
import { ROUTES } from "../../../../src/http/route-table.ts";
import { BATCH_OPTIONS } from "../../../../src/http/routes/batch-routes.ts";
import {
  DELETE_OPTIONS,
  GET_OPTIONS,
  POST_OPTIONS,
  PUT_OPTIONS,
} from "../../../../src/http/routes/kv-routes.ts";
import { LIST_OPTIONS } from "../../../../src/http/routes/list-routes.ts";
import { WATCH_OPTIONS } from "../../../../src/http/routes/watch-route.ts";

const document = JSON.parse(JSON.stringify(openApiDocument("1.2.3", ROUTES))) as Json;
const paths = document["paths"] as Record<string, Record<string, Json>>;

/** Every reference in the document. */
function references(value: unknown): string[] {
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([name, inner]) =>
    name === "$ref" ? [String(inner)] : references(inner),
  );
}

/** The parameters of one place that an operation names. */
function parametersIn(path: string, verb: string, place: string): string[] {
  const parameters = paths[path]?.[verb]?.["parameters"] as Json[];
  return parameters
    .map((parameter) => PARAMETERS[String(parameter["$ref"]).split("/")[3] ?? ""] as Json)
    .filter((parameter) => parameter["in"] === place)
    .map((parameter) => String(parameter["name"]));
}

describe("/openapi.json", () => {
  test("names every route that is answered, and no other", () => {
    const answered = ROUTES.map((route) => `${route.method} ${route.path}`);
    const written = Object.entries(paths).flatMap(([path, item]) =>
      Object.keys(item).map((verb) => `${verb.toUpperCase()} ${path}`),
    );
    // HEAD goes with every GET; only that of a value is worth a word.
    const withoutHead = written.filter((name) => !name.startsWith("HEAD "));
    // The routes of the native API that end in a key also take it in the query.
    const byQuery = answered.flatMap((name) => /^(\w+ \/v1\/.*)\/\{key\}$/.exec(name)?.[1] ?? []);
    expect(withoutHead.sort()).toEqual([...answered, ...byQuery].sort());
    expect(written).toContain("HEAD /v1/kv/{ns}/{key}");
  });

  test("names the very query options that the routes take", () => {
    const key = "/v1/kv/{ns}/{key}";
    const taken = [
      [key, "get", GET_OPTIONS],
      [key, "head", GET_OPTIONS],
      [key, "put", PUT_OPTIONS],
      [key, "post", POST_OPTIONS],
      [key, "delete", DELETE_OPTIONS],
      ["/v1/keys/{ns}", "get", LIST_OPTIONS],
      ["/v1/watch/{ns}", "get", WATCH_OPTIONS],
      ["/v1/batch/{ns}", "post", BATCH_OPTIONS],
      ["/v1/transaction/{ns}", "post", BATCH_OPTIONS],
    ] as const;
    for (const [path, verb, options] of taken) {
      for (const form of [path, path.replace("/{key}", "")]) {
        expect(parametersIn(form, verb, "query").sort()).toEqual([...options].sort());
      }
    }
  });

  test("names the query options of the administrative routes", () => {
    for (const route of ROUTES.filter((one) => one.kind === "admin")) {
      const named = parametersIn(route.path, route.method.toLowerCase(), "query");
      expect(named.sort()).toEqual([...(route.options ?? [])].sort());
    }
  });

  test("names the query options of Cloudflare's routes", () => {
    for (const [path, methods] of Object.entries(REST_PATHS)) {
      for (const [method, { options = [] }] of Object.entries(methods)) {
        const named = parametersIn(CLOUDFLARE_NAMESPACES + path, method.toLowerCase(), "query");
        expect(named).toEqual([...options]);
      }
    }
  });

  test("names the path's own parameters on every operation", () => {
    for (const [path, item] of Object.entries(paths)) {
      const inPath = [...path.matchAll(/\{(\w+)\}/g)].map((match) => String(match[1]));
      for (const verb of Object.keys(item)) {
        expect(parametersIn(path, verb, "path").sort()).toEqual(inPath.sort());
      }
    }
  });

  test("refers to nothing that is not there, and has nothing that is not referred to", () => {
    const used = new Set(references(document));
    const components = document["components"] as Record<string, Json>;
    // Named by `security`, without a reference.
    const { securitySchemes: _, ...referred } = components;
    const defined = Object.entries(referred).flatMap(([kind, entries]) =>
      Object.keys(entries).map((name) => `#/components/${kind}/${name}`),
    );
    expect([...used].sort()).toEqual(defined.sort());
  });

  test("gives each operation an id of its own and a problem for each status of the codes", () => {
    const operations = Object.values(paths).flatMap((item) => Object.values(item));
    const ids = operations.map((operation) => operation["operationId"]);
    expect(new Set(ids).size).toBe(ids.length);
    const documented = operations.flatMap((operation) =>
      Object.keys(operation["responses"] as Json),
    );
    const statuses = Object.values(PROBLEM_CODES).map((entry) => String(entry.status));
    expect(statuses.filter((status) => !documented.includes(status))).toEqual([]);
  });
});
