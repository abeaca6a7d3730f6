/** Validates JSON values with the caller's schema, through the interface of https://standardschema.dev. */
import { cannotUse, wrongType } from "./checks.ts";
import { brand } from "./copies.ts";

/** A schema of zod, valibot, ArkType or another library. It accepts an `Input`, and makes an `Output` of it. */
export interface Schema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Validated<Output> | Promise<Validated<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type Validated<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

export interface SchemaOption<Input = unknown, Output = unknown> {
  /** Checks the JSON that is read or written. A value that fails is a GyreSchemaError. */
  readonly schema?: Schema<Input, Output> | undefined;
}

type Subject = "stored value" | "new value";

const PLACES_SHOWN_MAX = 5;

/** A value does not match its schema. Nothing was written. */
export class GyreSchemaError extends Error {
  override readonly name = "GyreSchemaError";
  declare readonly key: string;
  /** As the schema reported them. They may quote the value, so they are not enumerable, and logs leave them out. */
  declare readonly issues: readonly SchemaIssue[];

  constructor(what: string, key: string, issues: readonly SchemaIssue[]) {
    const places = [...new Set(issues.map(placeOf))].slice(0, PLACES_SHOWN_MAX).join(", ");
    super(`The ${what} of ${JSON.stringify(key)} does not match the schema, at ${places}`);
    this.key = key;
    Object.defineProperty(this, "issues", { value: issues });
  }
}
brand(GyreSchemaError, "GyreSchemaError");

function placeOf({ path = [] }: SchemaIssue): string {
  const steps = path.map((step) => String(typeof step === "object" ? step.key : step));
  return steps.length === 0 ? "its top level" : steps.join(".");
}

/** Undefined passes. @throws TypeError */
export function checkSchema(schema: Schema<unknown, unknown> | undefined): void {
  if (schema !== undefined && typeof schema?.["~standard"]?.validate !== "function")
    throw wrongType("schema", schema, "a Standard Schema, such as one of zod or valibot");
}

/** Returns the schema's output. REQUIRES: `value` is as JSON.parse returns it. @throws GyreSchemaError */
export async function validate<Output>(
  schema: Schema<unknown, Output>,
  what: Subject,
  key: string,
  value: unknown,
): Promise<Output> {
  return outputOf(await schema["~standard"].validate(value), what, key);
}

/** Like `validate`, for a method that returns no promise. @throws TypeError if the schema is asynchronous. */
export function validateNow<Output>(
  schema: Schema<unknown, Output>,
  what: Subject,
  key: string,
  value: unknown,
): Output {
  const result = schema["~standard"].validate(value);
  if (!("then" in result)) return outputOf(result, what, key);
  // Nobody waits for it, and an unhandled rejection would end the process.
  result.catch(() => undefined);
  throw cannotUse("an asynchronous schema in a method that returns no promise");
}

function outputOf<Output>(result: Validated<Output>, what: Subject, key: string): Output {
  if (result.issues) throw new GyreSchemaError(what, key, result.issues);
  return result.value;
}
