/** docs/reference/routes.md, from the OpenAPI document. */
import { openApiDocument } from "../../../src/http/openapi/openapi.ts";
import { ROUTES as NODE_ROUTES } from "../../../src/http/route-table.ts";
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
const DOCUMENT = openApiDocument("", NODE_ROUTES);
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

/** The parameters that the page describes once, in a section of their own. */
const SHARED_PARAMETERS = sharedParameters();

export function routesPage(): string {
  const groups = [...Map.groupBy(ROUTES, ({ tags }) => tags.join(", "))];
  const sections = [
    ...groups.map(([tag]) => tag),
    "Shared parameters",
    "Response headers",
    "Errors",
    "Schemas",
  ];
  return page("Routes and headers", "`src/http/`", [
    "Every HTTP route, with its parameters, headers and bodies. A running node serves the same as `/openapi.json`.\n" +
      "[The HTTP API](api.md) explains what the requests do, and [Cloudflare's protocols](cloudflare.md#the-binding) adds\n" +
      "the requests of workerd's KV binding.",
    "Unless a route says otherwise, it needs `Authorization: Bearer TOKEN` once the cluster requires\n" +
      "[access tokens](../operations/security.md#access-tokens).",
    sections.map((section) => `- ${link(section, section)}`).join("\n"),
    ...groups.flatMap(([tag, routes]) => groupSection(tag, routes)),
    ...sharedParametersSection(),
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
  const original = originalOf(route);
  if (original !== undefined) {
    const twin = link(code(original.name), original.name);
    return [`Like ${twin}, but with the key in the query.`, ...parameterBlocks(route)];
  }
  const { summary, description, security, requestBody, responses } = route;
  const sentences = [`${summary}.`, description, security && "It needs no access token."];
  const errors = Object.entries(responses).filter(([, response]) => "$ref" in response);
  return [
    prose(sentences.filter((sentence) => sentence !== undefined).join(" ")),
    ...parameterBlocks(route),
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

/** Each route on a key has a twin that takes the key in its query, and differs in nothing else. */
function originalOf(twin: Route): Route | undefined {
  return ROUTES.find(({ operationId }) => twin.operationId === `${operationId}ByQuery`);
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

/** The parameters that a route accepts. For a twin, only those that its original lacks. */
function parametersOf(route: Route): readonly Parameter[] {
  const inherited = originalOf(route)?.parameters.map(parameterAt) ?? [];
  return route.parameters
    .map(parameterAt)
    .filter((parameter) => parameter.deprecated !== true && !inherited.includes(parameter));
}

/**
 * The parameters of several routes. A name can have several meanings, as `If-Match` has for reads and writes. Only the
 * most frequent is shared, so that a name and a place identify one row.
 */
function sharedParameters(): readonly Parameter[] {
  const uses = Map.groupBy(ROUTES.flatMap(parametersOf), (parameter) => parameter);
  const countOf = (parameter: Parameter): number => uses.get(parameter)?.length ?? 0;
  const repeated = [...uses.keys()].filter((parameter) => countOf(parameter) > 1);
  const meanings = Map.groupBy(repeated, ({ name, in: place }) => `${place} ${name}`);
  return [...meanings.values()].flatMap((namesakes) =>
    namesakes.toSorted((a, b) => countOf(b) - countOf(a)).slice(0, 1),
  );
}

/** Names a route's shared parameters, and describes its others. */
function parameterBlocks(route: Route): readonly string[] {
  const parameters = parametersOf(route);
  const shared = parameters.filter((parameter) => SHARED_PARAMETERS.includes(parameter));
  const lists = byPlace(shared).map(
    ([place, listed]) => `${codeList(listed.map(({ name }) => name))} (${place})`,
  );
  const heading = link("Shared parameters", "Shared parameters");
  return [
    shared.length === 0 ? "" : `${heading}: ${lists.join("; ")}.`,
    parameterTable(parameters.filter((parameter) => !shared.includes(parameter))),
  ];
}

function byPlace(parameters: readonly Parameter[]): readonly (readonly [string, Parameter[]])[] {
  return [...Map.groupBy(parameters, placeOf)];
}

function placeOf({ in: place, required }: Parameter): string {
  return required && place !== "path" ? `${place}, required` : place;
}

function parameterTable(parameters: readonly Parameter[]): string {
  const rows = parameters.map(
    (parameter): Row => [
      code(parameter.name),
      placeOf(parameter),
      typeOf(parameter.schema),
      prose(parameter.description),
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

function sharedParametersSection(): readonly string[] {
  return [
    "## Shared parameters",
    "Each route above names those that it accepts. If a route's own table has one of these names, it has the meaning given there.",
    parameterTable(byPlace(SHARED_PARAMETERS).flatMap(([, parameters]) => parameters)),
  ];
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
