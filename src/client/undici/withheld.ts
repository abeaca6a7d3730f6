/** Undici's `RetryAgent` and its interceptor `responseError` turn a response with an error status into an exception. */
import type { HttpResponse } from "../contract/http.ts";
import { toBytes } from "../contract/wire.ts";

interface StatusError {
  readonly code?: unknown;
  readonly statusCode: number;
  readonly headers: Record<string, string>;
}

const STATUS_ERRORS: readonly unknown[] = ["UND_ERR_RESPONSE", "UND_ERR_REQ_RETRY"];

const MISSING = '{"type":"/docs#not_found","code":"not_found"}';
const WITHHELD =
  "nothing that Node's dispatcher has passed on. Give the client a fetch without RetryAgent and responseError";

/**
 * The response behind an error of `fetch`, if there is one. Its body is lost, so it counts like a proxy's page. Only
 * the headers of a missing key say all that the body did.
 */
export function withheldResponseOf(error: unknown, endpoint: string): HttpResponse | undefined {
  const cause = (error as { readonly cause?: StatusError } | undefined)?.cause;
  if (!(cause && STATUS_ERRORS.includes(cause.code) && cause.statusCode >= 400)) return undefined;
  const status = cause.statusCode;
  const headers = new Headers(cause.headers);
  const isMissing = status === 404 && headers.get("gyre-siblings") === "0";
  const body = toBytes(isMissing ? MISSING : WITHHELD);
  return { status, headers, body, endpoint, hidesHeaders: false };
}
