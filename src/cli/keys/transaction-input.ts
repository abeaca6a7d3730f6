/** Reads the operations of `gyre transaction`. The node checks all fields that the command need not understand. */

import { isObject } from "../../client/contract/checks.ts";
import { JSON_TYPE, toBase64, toBytes } from "../../client/contract/wire.ts";
import { fileText } from "../../config/file-text.ts";
import { base64Decode } from "../../core/base/bytes.ts";
import { orNull } from "../../core/base/or-null.ts";
import { parseJson } from "../../core/encoding/json-numbers.ts";
import { usageError } from "../../program/platform/errors.ts";
import { checkPath } from "../../program/platform/paths.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { readAtMost } from "../../program/platform/read-at-most.ts";

/** Room for the largest transaction, even if JSON escapes each byte of its values. */
const INPUT_BYTES_MAX = 4 * 1024 * 1024;

const EXAMPLE = '{"op":"put","key":"a","text":"hello"}';

export interface Operation {
  readonly op: string;
  readonly key: string;
  readonly [field: string]: unknown;
}

/** The operations in the form of the HTTP API. @throws CliError (usage) */
export async function readOperations(
  platform: Platform,
  given: string | undefined,
  file: string | undefined,
): Promise<Operation[]> {
  const parsed = parse(await readText(platform, given, file));
  const { ops, ...others } = Array.isArray(parsed) ? { ops: parsed } : Object(parsed);
  if (!Array.isArray(ops) || Object.keys(others).length > 0)
    throw usageError(`Cannot read the transaction: want [${EXAMPLE}, ...], or that array as "ops"`);
  return ops.map(wireForm);
}

async function readText(
  platform: Platform,
  given: string | undefined,
  file: string | undefined,
): Promise<string> {
  if (given !== undefined && file !== undefined)
    throw usageError("Give the operations or --file, not both");
  if (given !== undefined && given !== "-") return given;
  if (given === undefined && file === undefined && platform.stdin.isTerminal)
    throw usageError("Missing OPERATIONS: give them as JSON, with --file FILE, or on stdin");
  const isFile = file !== undefined && file !== "-";
  if (isFile) await checkPath(platform, "--file", file);
  const stream = isFile ? (await platform.files.openRead(file)).stream : platform.stdin.stream();
  const bytes = await readAtMost(stream, INPUT_BYTES_MAX);
  if (bytes === null)
    throw usageError(`Cannot read a transaction of more than ${INPUT_BYTES_MAX} bytes`);
  const text = fileText(isFile ? file : "standard input", bytes);
  if (text.trim() === "") throw usageError("Cannot read the transaction: the input is empty");
  return text;
}

function parse(text: string): unknown {
  try {
    return parseJson(text, "notation");
  } catch (error) {
    throw usageError(
      `Cannot read the transaction, want JSON (for a file, use --file): ${(error as Error).message}`,
      error,
    );
  }
}

/** Besides the base64 `value` of the HTTP API, a put may have `text` or `json`, which are easier to type. */
function wireForm(given: unknown, index: number): Operation {
  const fault = (want: string) => usageError(`Cannot read operation ${index}: want ${want}`);
  const operation = given as Operation;
  if (!isObject(given) || typeof operation.op !== "string" || typeof operation.key !== "string")
    throw fault(`an object with "op" and "key", such as ${EXAMPLE}`);
  if (operation.op !== "put") return operation;
  if (["text", "json", "value"].filter((name) => name in operation).length !== 1)
    throw fault('one of "text", "json" and "value" (base64) in a put');
  const { text, json, ...fields } = operation;
  if (json !== undefined)
    return { contentType: JSON_TYPE, ...fields, value: toBase64(toBytes(JSON.stringify(json))) };
  if (text === undefined) {
    if (isBase64(operation["value"])) return operation;
    throw fault(
      'padded base64 as "value". For a string use "text", and for any other value "json"',
    );
  }
  if (typeof text !== "string") throw fault('a string as "text", or any value as "json"');
  return { ...fields, value: toBase64(toBytes(text)) };
}

function isBase64(value: unknown): boolean {
  return typeof value === "string" && orNull(() => base64Decode(value)) !== null;
}
