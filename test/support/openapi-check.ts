/** Compares a response with /openapi.json, and reports every part that the document does not describe. */
import { decode } from "@msgpack/msgpack";
import { Ajv2020 } from "ajv/dist/2020.js";
import { openApiDocument } from "../../src/http/openapi/openapi.ts";
import { ROUTES } from "../../src/http/route-table.ts";

interface Tree {
  readonly [name: string]: Tree | undefined;
}

/** OpenAPI describes the first by other means. The others belong to HTTP itself and to CORS. */
const UNLISTED_HEADERS = /^(content-type|content-length|access-control-.*)$/;

/** The document allows further fields, so that later versions can add some. This version must not send any. */
const document: Tree = JSON.parse(JSON.stringify(openApiDocument("1", ROUTES)), (_, part) =>
  part?.type === "object" && part.properties ? { additionalProperties: false, ...part } : part,
);
const ajv = new Ajv2020({ strict: false, allErrors: true });
const validators = new Map<Tree, ReturnType<typeof ajv.compile>>();

function resolved(part: Tree | undefined): Tree | undefined {
  const [, , kind = "", name = ""] = String(part?.["$ref"]).split("/");
  return document["components"]?.[kind]?.[name] ?? part;
}

function operationOf(method: string, target: string): Tree | undefined {
  const [path = ""] = target.split("?");
  const found = Object.entries(document["paths"] ?? {}).find(([template]) => {
    const pattern = template.replace("{key}", ".*").replaceAll(/\{\w+\}/g, "[^/]+");
    return new RegExp(`^${pattern}$`).test(path);
  });
  return found?.[1]?.[method.toLowerCase()];
}

function schemaGaps(schema: Tree | undefined, value: unknown): string[] {
  if (schema === undefined) return ["no schema"];
  const components = { schemas: document["components"]?.["schemas"] };
  const validate = validators.get(schema) ?? ajv.compile({ ...schema, components });
  validators.set(schema, validate);
  validate(value);
  return (validate.errors ?? []).map(
    ({ instancePath, message, params }) => `${instancePath} ${message} ${JSON.stringify(params)}`,
  );
}

/** Turns bytes into base64, as in the JSON form. */
function unpacked(bytes: ArrayBuffer): unknown {
  const text = JSON.stringify(decode(bytes), (_, part) =>
    part instanceof Uint8Array ? Buffer.from(part).toString("base64") : part,
  );
  return JSON.parse(text);
}

/** Reads the body if it has a schema. */
export async function gapsOf(method: string, target: string, response: Response) {
  const responses = operationOf(method, target)?.["responses"];
  const described = resolved(responses?.[response.status] ?? responses?.["default"]);
  if (described === undefined) return [`status ${response.status}`];
  const listed = Object.keys(described["headers"] ?? {}).map((name) => name.toLowerCase());
  const gaps = [...response.headers.keys()]
    .filter((name) => !listed.includes(name) && !UNLISTED_HEADERS.test(name))
    .map((name) => `header ${name}`);
  const content = described["content"];
  if (method === "HEAD" || response.body === null || content?.["*/*"] !== undefined) return gaps;
  const [type = ""] = (response.headers.get("content-type") ?? "").split(";");
  if (content?.[type] === undefined) return [...gaps, `type ${type}`];
  if (!/json|msgpack/.test(type)) return gaps;
  const body = /json/.test(type) ? await response.json() : unpacked(await response.arrayBuffer());
  return [...gaps, ...schemaGaps(content[type]["schema"], body)];
}

export function eventGaps(type: string, data: unknown): string[] {
  const content = operationOf("GET", "/v1/watch/ns")?.["responses"]?.["200"]?.["content"];
  return schemaGaps(content?.["text/event-stream"]?.["x-events"]?.[type], data);
}
