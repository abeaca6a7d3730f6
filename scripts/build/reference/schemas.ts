/** Describes the JSON schemas of the OpenAPI document as types and tables of fields. */
import { code, codeList, link, prose, type Row } from "./markdown.ts";

/** The keywords of JSON Schema that the page shows. */
export interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly description?: string;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: Schema | boolean;
  readonly contentEncoding?: string;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly default?: unknown;
}

/** `#/components/schemas/Plan` -> `Plan`. */
export function nameOf(reference: string): string {
  return reference.slice(reference.lastIndexOf("/") + 1);
}

/** The suffix keeps the anchor of a schema such as `Cluster` apart from that of a group of routes. */
export function schemaHeading(name: string): string {
  return `${name} schema`;
}

export function typeOf(schema: Schema): string {
  const byDefault =
    schema.default === undefined ? "" : `; default ${code(JSON.stringify(schema.default))}`;
  return bareTypeOf(schema) + rangeOf(schema) + byDefault;
}

function bareTypeOf(schema: Schema): string {
  const { $ref, anyOf, items } = schema;
  const values = mapValuesOf(schema);
  if ($ref !== undefined) return link(nameOf($ref), schemaHeading(nameOf($ref)));
  if (anyOf !== undefined) return [...new Set(anyOf.map(typeOf))].join(" or ");
  if (schema.enum !== undefined) return codeList(schema.enum.map(String));
  if (items !== undefined) return `array of ${typeOf(items)}`;
  if (values !== undefined) return `map of ${typeOf(values)}`;
  return schema.contentEncoding ?? [schema.type ?? "any"].flat().join(" or ");
}

function rangeOf({ minimum, maximum }: Schema): string {
  if (minimum === undefined) return maximum === undefined ? "" : ` (at most ${maximum})`;
  return maximum === undefined ? ` (at least ${minimum})` : ` (${minimum} to ${maximum})`;
}

/** The schema of the values, if this is an object with arbitrary keys. */
function mapValuesOf({ properties, additionalProperties }: Schema): Schema | undefined {
  const isMap = properties === undefined && typeof additionalProperties === "object";
  return isMap ? additionalProperties : undefined;
}

/** One row of name, type and meaning for each field at any depth, named by its path, as in `ops[].key`. */
export function fieldRows(schema: Schema, path = ""): readonly Row[] {
  const values = mapValuesOf(schema);
  if (schema.anyOf !== undefined) return alternativeRows(schema.anyOf, path);
  if (schema.items !== undefined) return fieldRows(schema.items, `${path}[]`);
  if (values !== undefined) return fieldRows(values, `${path}.*`);
  return Object.entries(schema.properties ?? {}).flatMap(([name, field]) => {
    const own = path === "" ? name : `${path}.${name}`;
    const mark = schema.required?.includes(name) === true ? "" : "?";
    const row = [code(own + mark), typeOf(field), prose(field.description ?? "")];
    return [row, ...fieldRows(field, own)];
  });
}

/** If a value is one of several objects, none of their fields is required of it. */
function alternativeRows(alternatives: readonly Schema[], path: string): readonly Row[] {
  const isChoice = alternatives.filter(({ properties }) => properties !== undefined).length > 1;
  return alternatives.flatMap((each) =>
    fieldRows(isChoice ? { ...each, required: [] } : each, path),
  );
}
