/** The error responses of /openapi.json. */
import { PROBLEM_CODES } from "../message/problem.ts";
import { type Json, ref, response } from "./operation.ts";

/** By status. The 404 of a key describes its record, so that a write can replace what was deleted. */
const PROBLEM_HEADERS: Readonly<Record<number, readonly string[]>> = {
  401: ["WWW-Authenticate"],
  403: ["WWW-Authenticate"],
  404: [
    "Gyre-Context",
    "Gyre-Session",
    "Gyre-Siblings",
    "Gyre-Deleted-Siblings",
    "Gyre-Acks",
    "Gyre-Durability",
    "Age",
  ],
  405: ["Allow"],
  412: ["ETag"],
  416: ["Content-Range"],
  503: ["Retry-After"],
};

/** One response per error status, listing its codes. */
export function problemResponses(): Json {
  const byStatus = Map.groupBy(Object.entries(PROBLEM_CODES), ([, { status }]) => status);
  const content = { "application/problem+json": { schema: ref("schemas", "Problem") } };
  const responses = [...byStatus].map(([status, same]) => {
    const description = same.map(([code, { title }]) => `\`${code}\`: ${title}.`).join(" ");
    return [`problem${status}`, response(description, content, PROBLEM_HEADERS[status])];
  });
  return Object.fromEntries(responses);
}
