/** Sends one HTTP request and classifies its outcome. Uses only the public API. */
import { request } from "node:http";
import type { Outcome } from "./history.ts";

/** Longer than the server's own 5 s deadline, because its error response says more than a timeout. */
const TIMEOUT_MS = 7_000;

export interface Called {
  readonly outcome: Outcome;
  /** The status with the problem's code, or the network error. */
  readonly response: string;
  readonly status: number;
  readonly headers: Headers;
  readonly body: string;
}

const NO_HEADERS = new Headers();

export async function call(
  url: string,
  method: "GET" | "PUT" | "DELETE" | "POST",
  headers: Readonly<Record<string, string>>,
  body?: string,
): Promise<Called> {
  let status = 0;
  try {
    const response = await fetch(url, {
      method,
      headers,
      signal: AbortSignal.timeout(TIMEOUT_MS),
      ...(body === undefined ? {} : { body }),
    });
    ({ status } = response);
    return calledOf(status, response.headers, await response.text());
  } catch (error) {
    const reason = reasonOf(error);
    // A refused connection sent nothing. After any other error the request may have arrived.
    const outcome = reason === "ECONNREFUSED" ? "fail" : "info";
    return { outcome, response: reason, status, headers: NO_HEADERS, body: "" };
  }
}

/** Also for an item of a batch, whose `error` is its body. */
export function calledOf(status: number, headers: Headers, body: string): Called {
  const response = status < 400 ? String(status) : `${status} ${codeOf(body)}`;
  return { outcome: outcomeOf(status, body), response, status, headers, body };
}

/** Announces the whole body, sends all but its last byte, and hangs up after `holdMs`. Nothing may be stored. */
export async function breakOffPut(
  url: string,
  headers: Readonly<Record<string, string>>,
  body: string,
  holdMs: number,
): Promise<Called> {
  const sent = request(url, {
    method: "PUT",
    agent: false,
    headers: { ...headers, "content-length": body.length },
  });
  sent.on("error", () => undefined);
  sent.write(body.slice(0, -1));
  await new Promise((wake) => setTimeout(wake, holdMs));
  sent.destroy();
  return { outcome: "fail", response: "broken off", status: 0, headers: NO_HEADERS, body: "" };
}

/** A problem document says whether the write was definitely not stored. The checkers hold the server to that. */
function outcomeOf(status: number, body: string): Outcome {
  if (status < 400 || (status === 404 && codeOf(body) === "not_found")) return "ok";
  if (status < 500) return "fail";
  const problem = problemOf(body);
  if (status === 507) return "fail";
  if (status !== 503) return "info";
  if (problem["code"] === "quorum_not_reached") {
    return problem["indeterminate"] === false ? "fail" : "info";
  }
  return typeof problem["code"] === "string" ? "fail" : "info";
}

function codeOf(body: string): string {
  const { code } = problemOf(body);
  return typeof code === "string" ? code : "";
}

function problemOf(body: string): Record<string, unknown> {
  try {
    const parsed: unknown = JSON.parse(body);
    return typeof parsed === "object" && parsed !== null ? (parsed as Record<string, unknown>) : {};
  } catch {
    return {};
  }
}

function reasonOf(error: unknown): string {
  for (let each = error, depth = 0; depth < 5 && each instanceof Error; depth++) {
    const { code } = each as { readonly code?: unknown };
    if (typeof code === "string") return code;
    if (each.cause === undefined) return each.name === "Error" ? each.message : each.name;
    each = each.cause;
  }
  return String(error);
}
