/** docs/reference/routes.md, from the OpenAPI document, which a test compares with the routes that a node serves. */
import { openApiDocument } from "../../src/http/openapi/openapi.ts";
import { code, codeList, link, page, prose, type Row, table } from "./markdown.ts";
import { fieldRows, nameOf, type Schema, schemaHeading, typeOf } from "./schemas.ts";

type ByName<Value> = Readonly<Record<string, Value>>;
type Content = ByName<{ readonly schema?: Schema }>;

interface Reference {
  readonly $ref: string;
}

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly required: boolean;
  /** Only for a parameter that the route refuses. */
  readonly deprecated?: boolean;
  readonly description: string;
  readonly schema: Schema;
}

interface ApiResponse {
  readonly description: string;
  readonly headers?: ByName<Reference>;
  readonly content?: Content;
}

interface Operation {
  readonly operationId: string;
  readonly tags: readonly string[];
  readonly summary: string;
  readonly description?: string;
  /** Present, and empty, if the route needs no token. */
  readonly security?: readonly unknown[];
  readonly parameters: readonly Reference[];
  readonly requestBody?: { readonly required: boolean; readonly content: Content };
  /** Errors are references, because routes share them. */
  readonly responses: ByName<ApiResponse | Reference>;
}

interface Route extends Operation {
  /** Such as `GET /v1/tokens`. */
  readonly name: string;
}

interface Components {
  readonly parameters: ByName<Parameter>;
  readonly headers: ByName<{ readonly description: string }>;
  readonly responses: ByName<ApiResponse>;
  readonly schemas: ByName<Schema>;
}

// The page does not show the version, so that a release does not make it stale.
const DOCUMENT = openApiDocument("");
const COMPONENTS = DOCUMENT["components"] as Components;
const ROUTES: readonly Route[] = Object.entries(
  DOCUMENT["paths"] as ByName<ByName<Operation>>,
).flatMap(([path, operations]) =>
  Object.entries(operations).map(([method, operation]) => ({
    ...operation,
    name: `${method.toUpperCase()} ${path}`,
  })),
);

/** The headers of every successful response, which the page names only once. */
const COMMON_HEADERS = Object.keys(COMPONENTS.headers).filter((name) =>
  ROUTES.flatMap(successesOf).every(([, response]) => response.headers?.[name] !== undefined),
);

export function routesPage(): string {
  const groups = [...Map.groupBy(ROUTES, ({ tags }) => tags.join(", "))];
  const sections = [...groups.map(([tag]) => tag), "Response headers", "Errors", "Schemas"];
  return page("Routes and headers", "`src/http/openapi/`", [
    "Every HTTP route, with its parameters, headers and bodies. A running node serves the same as `/openapi.json`.\n" +
      "[The HTTP API](api.md) explains what the requests do, and [Cloudflare's protocols](cloudflare.md#the-binding) adds\n" +
      "the requests of workerd's KV binding.",
    "Unless a route says otherwise, it needs `Authorization: Bearer TOKEN` once the cluster requires\n" +
      "[access tokens](../operations/access-tokens.md).",
    sections.map((section) => `- ${link(section, section)}`).join("\n"),
    ...groups.flatMap(([tag, routes]) => groupSection(tag, routes)),
    ...headersSection(),
    ...errorsSection(),
    ...schemasSection(),
  ]);
}

function groupSection(tag: string, routes: readonly Route[]): readonly string[] {
  return [
    `## ${tag}`,
    table(
      ["route", "what it does"],
      routes.map(({ name, summary }) => [link(code(name), name), prose(summary)]),
    ),
    ...routes.flatMap((route) => [`### ${route.name}`, ...routeBlocks(route)]),
  ];
}

function routeBlocks(route: Route): readonly string[] {
  // Each route on a key has a twin that takes the key in its query, and differs in nothing else.
  const original = ROUTES.find(({ operationId }) => route.operationId === `${operationId}ByQuery`);
  if (original !== undefined) {
    const own = route.parameters.filter(({ $ref }) =>
      original.parameters.every((other) => other.$ref !== $ref),
    );
    const twin = link(code(original.name), original.name);
    return [`Like ${twin}, but with the key in the query.`, parameterTable(own)];
  }
  const { summary, description, security, parameters, requestBody, responses } = route;
  const sentences = [`${summary}.`, description, security && "It needs no access token."];
  const errors = Object.entries(responses).filter(([, response]) => "$ref" in response);
  return [
    prose(sentences.filter((sentence) => sentence !== undefined).join(" ")),
    parameterTable(parameters),
    ...(requestBody === undefined
      ? []
      : [
          `${requestBody.required ? "Body" : "Optional body"}: ${contentOf(requestBody.content)}.`,
          inlineFields(requestBody.content),
        ]),
    responseTable(successesOf(route)),
    `${link("Errors", "Errors")}: ${errors.map(([status]) => status).join(", ")}.`,
  ];
}

function successesOf({ responses }: Operation): readonly (readonly [string, ApiResponse])[] {
  return Object.entries(responses).flatMap(([status, response]) =>
    "$ref" in response ? [] : [[status, response] as const],
  );
}

function parameterAt({ $ref }: Reference): Parameter {
  const parameter = COMPONENTS.parameters[nameOf($ref)];
  if (parameter === undefined) throw new Error(`The OpenAPI document lacks ${$ref}`);
  return parameter;
}

function parameterTable(references: readonly Reference[]): string {
  const rows = references
    .map(parameterAt)
    .filter(({ deprecated }) => deprecated !== true)
    .map(
      ({ name, in: place, required, schema, description }): Row => [
        code(name),
        required && place !== "path" ? `${place}, required` : place,
        typeOf(schema),
        prose(description),
      ],
    );
  return table(["parameter", "in", "type", "meaning"], rows);
}

function responseTable(responses: readonly (readonly [string, ApiResponse])[]): string {
  const rows = responses.map(([status, { description, content = {}, headers = {} }]) => [
    status,
    prose(description),
    contentOf(content),
    codeList(Object.keys(headers).filter((name) => !COMMON_HEADERS.includes(name))),
  ]);
  return table(["status", "meaning", "body", "headers"], rows);
}

function contentOf(content: Content): string {
  const forms = Object.entries(content).map(([mediaType, { schema = {} }]) => {
    if (mediaType === "*/*") return "bytes of any type";
    return schema.$ref === undefined ? code(mediaType) : `${typeOf(schema)} as ${code(mediaType)}`;
  });
  return forms.join(", or ");
}

/** The fields of a body whose schema has no name, and so no section of its own. */
function inlineFields(content: Content): string {
  return fieldTable(Object.values(content).map(({ schema = {} }) => schema));
}

function fieldTable(schemas: readonly Schema[]): string {
  return table(
    ["field", "type", "meaning"],
    schemas.flatMap((schema) => fieldRows(schema)),
  );
}

function headersSection(): readonly string[] {
  const rows = Object.entries(COMPONENTS.headers)
    .toSorted(([a], [b]) => (a.toLowerCase() < b.toLowerCase() ? -1 : 1))
    .map(([name, { description }]) => [code(name), prose(description)]);
  return [
    "## Response headers",
    `The routes above do not repeat those that any response may have: ${codeList(COMMON_HEADERS)}.`,
    table(["header", "meaning"], rows),
  ];
}

function errorsSection(): readonly string[] {
  const responses = Object.entries(COMPONENTS.responses).map(([name, response]) => {
    const status = /\d{3}$/.exec(name)?.[0] ?? "any, on Cloudflare's routes";
    return [status, response] as const;
  });
  return [
    "## Errors",
    "[The HTTP API](api.md#errors) says what to do about each code.",
    responseTable(responses),
  ];
}

function schemasSection(): readonly string[] {
  return [
    "## Schemas",
    "A field with `?` is optional. In a field's path, `[]` stands for each item of an array, and `*` for each key of a map.",
    ...Object.entries(COMPONENTS.schemas).flatMap(([name, schema]) => [
      `### ${schemaHeading(name)}`,
      prose(schema.description ?? ""),
      fieldTable([schema]),
    ]),
  ];
}
