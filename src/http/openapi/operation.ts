/** Helpers that build one operation of /openapi.json. */
export type Json = Readonly<Record<string, unknown>>;

export function ref(kind: "parameters" | "headers" | "schemas" | "responses", name: string): Json {
  return { $ref: `#/components/${kind}/${name}` };
}

const COMMON_HEADERS = [
  "Cache-Control",
  "Server-Timing",
  "Vary",
  "X-Content-Type-Options",
  "X-Request-Id",
];

export const json = (schema: string): Json => ({
  "application/json": { schema: ref("schemas", schema) },
});

export function response(
  description: string,
  content: Json | null,
  headers: readonly string[] = [],
): Json {
  const names = [...headers, ...COMMON_HEADERS];
  return {
    description,
    headers: Object.fromEntries(names.map((name) => [name, ref("headers", name)])),
    ...(content === null ? {} : { content }),
  };
}

interface Operation {
  readonly id: string;
  readonly tag: string;
  readonly summary: string;
  readonly description?: string;
  readonly parameters?: readonly string[];
  readonly body?: Json;
  readonly isBodyOptional?: boolean;
  readonly responses: Readonly<Record<number, Json>>;
  /** Statuses that come with a problem document, besides those that any request may get. */
  readonly problems: readonly number[];
  /** True if the operation never needs an access token. */
  readonly isOpen?: boolean;
}

export function operation(op: Operation): Json {
  const statuses = [403, 414, 500, ...(op.isOpen === true ? [] : [401, 503]), ...op.problems];
  const problems = statuses.map((status) => [status, ref("responses", `problem${status}`)]);
  return {
    operationId: op.id,
    tags: [op.tag],
    summary: op.summary,
    ...(op.isOpen === true ? { security: [] } : {}),
    ...(op.description === undefined ? {} : { description: op.description }),
    parameters: (op.parameters ?? []).map((name) => ref("parameters", name)),
    ...(op.body === undefined
      ? {}
      : { requestBody: { required: op.isBodyOptional !== true, content: op.body } }),
    responses: { ...op.responses, ...Object.fromEntries(problems) },
  };
}

/** Operations by method and path, such as `GET /v1/tokens`. */
export type Operations = Readonly<Record<string, Omit<Operation, "tag">>>;

export function paths(tag: string, operations: Operations): Json {
  const byPath: Record<string, Json> = {};
  for (const [route, op] of Object.entries(operations)) {
    const [method = "", path = ""] = route.split(" ");
    byPath[path] = { ...byPath[path], [method.toLowerCase()]: operation({ ...op, tag }) };
  }
  return byPath;
}

/**
 * The operations of `{base}/{key}`, and the same at `base` with the key in the query, which can name every key. Both
 * need a path of their own, because OpenAPI has no optional path parameters.
 */
export function inBothKeyForms(base: string, operations: Readonly<Record<string, Json>>): Json {
  const replaced = ["key", "keyOption"].map((name) => ref("parameters", name)["$ref"]);
  const byQuery = Object.entries(operations).map(([verb, op]) => {
    const kept = (op["parameters"] as Json[]).filter((each) => !replaced.includes(each["$ref"]));
    const changes = {
      operationId: `${op["operationId"]}ByQuery`,
      summary: `${op["summary"]} (key in the query)`,
      parameters: [...kept, ref("parameters", "keyInQuery")],
    };
    return [verb, { ...op, ...changes }];
  });
  return { [`${base}/{key}`]: operations, [base]: Object.fromEntries(byQuery) };
}
