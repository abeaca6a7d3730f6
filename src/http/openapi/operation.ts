/** How a route describes itself, and how that becomes its part of /openapi.json. */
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

export function jsonOrMsgpack(schema: string): Json {
  const body = json(schema);
  return { ...body, "application/msgpack": body["application/json"] };
}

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

export interface Operation {
  readonly id: string;
  readonly tag: string;
  readonly summary: string;
  readonly description?: string;
  /** Keys of PARAMETERS. With `keyOption`, the route is also listed without its final `/{key}`. */
  readonly parameters?: readonly string[];
  readonly body?: Json | undefined;
  readonly isBodyOptional?: boolean;
  readonly responses: Readonly<Record<string, Json>>;
  /**
   * Statuses that come with a problem document, besides those that any request may get. Null if errors have another
   * form, which `responses` describes.
   */
  readonly problems: readonly number[] | null;
  /** Every GET also serves HEAD, which is listed only if it is described here. */
  readonly head?: Operation;
}

/** What the document needs to know of a route. */
export interface DescribedRoute {
  readonly method: string;
  readonly path: string;
  readonly access: string;
  readonly describe: () => Operation;
}

/** The document's `paths`. */
export function pathsOf(routes: readonly DescribedRoute[]): Json {
  const paths: Record<string, Json> = {};
  for (const { method, path, access, describe } of routes) {
    const list = (at: string, verb: string, op: Operation): void => {
      paths[at] = { ...paths[at], [verb]: operationJson(op, access === "none") };
    };
    const described = describe();
    const byVerb = {
      [method.toLowerCase()]: described,
      ...(described.head && { head: described.head }),
    };
    for (const [verb, op] of Object.entries(byVerb)) {
      list(path, verb, op);
      // This form needs a path of its own, because OpenAPI has no optional path parameters.
      if (op.parameters?.includes("keyOption"))
        list(path.replace("/{key}", ""), verb, withKeyInQuery(op));
    }
  }
  return paths;
}

function withKeyInQuery(op: Operation): Operation {
  const others = (op.parameters ?? []).filter((name) => name !== "key" && name !== "keyOption");
  return {
    ...op,
    id: `${op.id}ByQuery`,
    summary: `${op.summary} (key in the query)`,
    parameters: [...others, "keyInQuery"],
  };
}

function operationJson(op: Operation, isOpen: boolean): Json {
  const statuses =
    op.problems === null ? [] : [403, 414, 500, ...(isOpen ? [] : [401, 503]), ...op.problems];
  const problems = statuses.map((status) => [status, ref("responses", `problem${status}`)]);
  return {
    operationId: op.id,
    tags: [op.tag],
    summary: op.summary,
    ...(isOpen ? { security: [] } : {}),
    ...(op.description === undefined ? {} : { description: op.description }),
    parameters: (op.parameters ?? []).map((name) => ref("parameters", name)),
    ...(op.body === undefined
      ? {}
      : { requestBody: { required: op.isBodyOptional !== true, content: op.body } }),
    responses: { ...op.responses, ...Object.fromEntries(problems) },
  };
}
