/** Reads the JSON body of an admin request and validates it with a schema of openapi/admin-bodies.ts. */
import type { z } from "zod";
import { utf8Decode } from "../../core/base/bytes.ts";
import { readBody } from "../body/body.ts";
import type { HttpRequest } from "../message/http-request.ts";
import { badRequest, HttpProblem } from "../message/problem.ts";

/** Enough for an order that names every member, and for a token with the longest prefixes. */
const BODY_BYTES_MAX = 64 * 1024;
const NAME_CHARACTERS_MAX = 64;

/** An empty body counts as `{}`. @throws HttpProblem 400, naming the field and what it accepts. */
export async function readAdminBody<T>(
  req: HttpRequest,
  schema: z.ZodType<T>,
  bytesMax = BODY_BYTES_MAX,
): Promise<T> {
  const json = parseJson(await readBody(req, bytesMax));
  const result = schema.safeParse(json, { jitless: true });
  if (result.success) return result.data;
  throw badRequest(explain(result.error.issues[0] as z.core.$ZodIssue, []));
}

/** zod would silently drop this key from a record. No valid body has it. */
function refuseProto(key: string, value: unknown): unknown {
  if (key === "__proto__") throw badRequest('Unknown field "__proto__": remove it');
  return value;
}

function parseJson(body: Uint8Array): unknown {
  try {
    return body.length === 0 ? {} : JSON.parse(utf8Decode(body), refuseProto);
  } catch (error) {
    throw error instanceof HttpProblem
      ? error
      : badRequest("Cannot read the body: want JSON in UTF-8");
  }
}

function explain(issue: z.core.$ZodIssue, outer: readonly PropertyKey[]): string {
  const path = [...outer, ...issue.path];
  if (issue.code === "invalid_union") {
    // If the value has the outline of exactly one alternative, report what is wrong inside it.
    const [only, other] = issue.errors.filter((all) => all.every((one) => one.path.length > 0));
    if (only?.[0] !== undefined && other === undefined) return explain(only[0], path);
  }
  const steps = path.map((step) => (typeof step === "number" ? `[${step}]` : `.${clip(step)}`));
  const field = steps.join("").slice(1);
  if (issue.code === "unrecognized_keys") {
    return `Unknown field "${clip(issue.keys[0])}"${field && ` in ${field}`}: want ${issue.message}`;
  }
  return `Cannot read ${field === "" ? "the body" : `"${field}"`}: want ${issue.message}`;
}

const clip = (name: PropertyKey | undefined) => String(name).slice(0, NAME_CHARACTERS_MAX);
