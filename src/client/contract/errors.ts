import { isObject } from "./checks.ts";
import { brand } from "./copies.ts";
import type { ErrorFacts, KnownFacts, OtherFacts } from "./error-facts.ts";

interface ResponseHead {
  readonly status: number;
  readonly headers: Headers;
  readonly endpoint: string;
}

const FACTS = ["reason", "value", "expiresAtMs", "horizonMs", "siblings", "bytesMax"] as const;

type ErrorOf<Facts> = Facts extends ErrorFacts ? GyreError<Facts> : never;

/** Only the `prototype` of GyreError itself has `any` for its facts. A subclass keeps its own type. */
type Instance<Prototype> = 0 extends 1 & Prototype["code" & keyof Prototype]
  ? ErrorOf<KnownFacts | OtherFacts>
  : Prototype;

/**
 * The server responded with an error. The fields come from its problem document (RFC 9457). After `instanceof`, a
 * comparison of `code` or `reason` narrows the other fields.
 */
export class GyreError<Facts extends ErrorFacts = ErrorFacts> extends Error {
  declare static readonly [Symbol.hasInstance]: <Class extends { readonly prototype: unknown }>(
    this: Class,
    value: unknown,
  ) => value is Instance<Class["prototype"]>;

  override readonly name = "GyreError";
  declare readonly status: number;
  /** A stable code such as `quorum_not_reached`, or `http_<status>` without a problem document (from a proxy). */
  declare readonly code: Facts["code"];
  /** With `precondition_failed`: why the condition failed. */
  declare readonly reason: Facts["reason"];
  /** With the reason `out_of_range`: the number that the key holds. */
  declare readonly value: Facts["value"];
  /** With the reason `out_of_range`: when the key expires, if ever, in ms since 1970. */
  declare readonly expiresAtMs: Facts["expiresAtMs"];
  /** With `receipt_dropped`: the key refuses writes that were issued up to this time, in ms since 1970. */
  declare readonly horizonMs: Facts["horizonMs"];
  /** With `too_many_siblings`: how many the key has. */
  declare readonly siblings: Facts["siblings"];
  /** With `payload_too_large`: the limit, if the server names one. */
  declare readonly bytesMax: Facts["bytesMax"];
  declare readonly requestId: string | null;
  /** True if the write may have taken effect, or still may. Read the key to find out, or repeat the same write. */
  declare readonly indeterminate: boolean;
  /** True if transactions held a key of the request until its deadline. The node is healthy, and so no other helps. */
  declare readonly contended: boolean;
  /** The Retry-After header as seconds from now, also if the server sent a date. */
  declare readonly retryAfterSeconds: number | null;
  /** True if no Gyre route responded: the endpoint has an extra path, or is not a Gyre server. */
  declare readonly wrongAddress: boolean;
  /** The whole problem document. */
  declare readonly problem: Readonly<Record<string, unknown>>;
  /** The base URL of the server that responded. */
  declare readonly endpoint: string;

  /** @param foreignText the beginning of a response that is not Gyre's. */
  constructor(
    { status, headers, endpoint }: ResponseHead,
    problem: Readonly<Record<string, unknown>>,
    foreignText?: string,
  ) {
    const code = typeof problem["code"] === "string" ? problem["code"] : `http_${status}`;
    const detail = problem["detail"] ?? problem["title"];
    // The first release gives an unknown route the code of a missing key. That must be an error, and not a result.
    const isKnownRoute =
      isFromGyre(problem) &&
      code !== "route_not_found" &&
      !String(detail).startsWith("There is no such call");
    // An unexpected 2xx or 3xx response does not come from Gyre's API. The peer port responds with 405.
    const wrongAddress = status < 400 || ((status === 404 || status === 405) && !isKnownRoute);
    const summary = `${endpoint} responded with ${status}${wrongAddress ? ", but not like Gyre: check its address" : ""}`;
    const quote = foreignText ? `. It said: ${foreignText}` : "";
    super(typeof detail === "string" && foreignText === undefined ? detail : summary + quote);
    this.status = status;
    this.code = code as Facts["code"];
    this.requestId = headers.get("x-request-id");
    this.indeterminate = problem["indeterminate"] === true;
    this.contended = problem["contended"] === true;
    this.retryAfterSeconds = readRetryAfter(headers);
    this.wrongAddress = wrongAddress;
    this.problem = problem;
    this.endpoint = endpoint;
    for (const name of FACTS) if (name in problem) this[name] = problem[name] as never;
  }
}
brand(GyreError, "GyreError");

/** A refusal that the client makes itself. */
export function ownError(
  status: number,
  endpoint: string,
  problem: GyreError["problem"],
): GyreError {
  return new GyreError({ status, headers: new Headers(), endpoint }, problem);
}

export type NamespaceKind = "plain" | "atomic" | "counters";

/** The flags of `gyre namespace create`. */
export function kindFlags(kind: NamespaceKind, windowSeconds = 60): string {
  return `--kind ${kind}${kind === "counters" ? ` --window-seconds ${windowSeconds}` : ""}`;
}

/** Makes the error for a missing namespace name the command that creates it. Returns `error`, whatever it is. */
export function adviseKind(
  error: unknown,
  kind: NamespaceKind = "plain",
  windowSeconds?: number,
  moreFlags = "",
): unknown {
  if (error instanceof GyreError && error.code === "namespace_not_found") {
    // A second sentence of the server stays: it names other kinds that would do.
    reword(
      error,
      error.message.replace(
        /"(.*?)".*?(?=\. |$)/,
        (_, name) =>
          `"${name}": create it with \`gyre namespace create ${name} ${kindFlags(kind, windowSeconds)}${moreFlags}\``,
      ),
    );
  }
  return error;
}

/** An uncaught error is printed from its stack, which has a copy of the message. */
export function reword(error: Error, message: string): void {
  error.stack &&= error.stack.replace(error.message, () => message);
  error.message = message;
}

/** Null if the header is absent, or is neither seconds nor a date (RFC 9110, section 10.2.3). */
function readRetryAfter(headers: Headers): number | null {
  const text = headers.get("retry-after");
  if (!text) return null;
  // Compare a date with the server's own clock, if it sent a Date header.
  const nowMs = Date.parse(headers.get("date") ?? "") || Date.now();
  const seconds = /^\d/.test(text) ? Number(text) : (Date.parse(text) - nowMs) / 1000;
  return Number.isNaN(seconds) ? null : Math.max(0, seconds);
}

export type ClientError = GyreConnectionError | GyreError;

/** False for an abort, and for the errors of the caller's own code. */
export function isClientError(error: unknown): error is ClientError {
  return error instanceof GyreConnectionError || error instanceof GyreError;
}

export function retryAfterMs(error: ClientError): number {
  return error instanceof GyreError ? (error.retryAfterSeconds ?? 0) * 1000 : 0;
}

/** The namespace's limit holds on each node, so asking another one would multiply it. */
export function isRateLimited(error: unknown): boolean {
  return error instanceof GyreError && error.code === "rate_limited";
}

/** False for the error page of a proxy, even if it is JSON. */
export function isFromGyre({ type }: GyreError["problem"]): boolean {
  return typeof type === "string" && type.startsWith("/docs#");
}

/** An option has a value that is not valid in an HTTP header. Nothing was sent. */
export class GyreHeaderError extends TypeError {
  override readonly name = "GyreHeaderError";
}
brand(GyreHeaderError, "GyreHeaderError");

/** A mirror cannot give a correct result. */
export class GyreMirrorError extends Error {
  override readonly name = "GyreMirrorError";
  /**
   * `stale`: older than `maxStaleMs`, until it catches up. `value_too_large`: the value is above 256 KiB.
   * `outside_prefix`: the key lacks the prefix. `full`: it outgrew `maxBytes`. `closed`: closed, or ended by `cause`.
   */
  declare readonly code: "stale" | "value_too_large" | "outside_prefix" | "full" | "closed";

  constructor(
    code: GyreMirrorError["code"],
    message: string,
    options?: { readonly cause?: unknown },
  ) {
    super(message, options);
    this.code = code;
  }
}
brand(GyreMirrorError, "GyreMirrorError");

/** No response arrived: the connection was refused, broke or timed out. */
export class GyreConnectionError extends Error {
  override readonly name = "GyreConnectionError";
  declare readonly endpoint: string;
  /** False only if the server certainly received no write of the call. If true, a write may be stored. */
  declare readonly maybeSent: boolean;

  constructor(endpoint: string, options: { readonly cause: unknown }) {
    super(`Cannot reach ${endpoint}: ${reasonOf(options.cause)}`, options);
    this.endpoint = endpoint;
    this.maybeSent = !withCauses(options.cause).some(isNodeConnectError);
  }
}
brand(GyreConnectionError, "GyreConnectionError");

/** Error codes that mean that no connection was made. */
const NOT_CONNECTED_CODES: readonly unknown[] = [
  "ECONNREFUSED",
  "ENOTFOUND",
  "EAI_AGAIN",
  "EHOSTUNREACH",
  "ENETUNREACH",
  // Bun
  "ConnectionRefused",
  "FailedToOpenSocket",
];

/** Deno reports this only in the message. */
const NOT_CONNECTED_MESSAGES =
  /tcp connect error|connection refused|dns error|failed to lookup address/i;

/**
 * Only Node's errors can prove that nothing was sent, and only if nobody has retried: see `Attempt.onError`. Bun and
 * Deno resend a request when a kept-alive connection dies, so their failure to connect may be that of the second copy.
 */
function isNodeConnectError(cause: Cause): boolean {
  const syscall = nodeSyscallOf(cause);
  return (
    syscall === "connect" || syscall === "getaddrinfo" || cause.code === "UND_ERR_CONNECT_TIMEOUT"
  );
}

/** From 1.5 on, Bun's fetch names the system call as Node does. Only Bun adds the URL, as `path`. */
function nodeSyscallOf({ syscall, path }: Cause): unknown {
  return path ? undefined : syscall;
}

/** True if the process, or its machine, has run out of file descriptors. Deno says so only in the message. */
export function lacksFiles({ cause }: ClientError): boolean {
  return withCauses(cause).some(isOutOfFiles);
}

function isOutOfFiles({ code, message }: Cause): boolean {
  return code === "EMFILE" || code === "ENFILE" || /too many open files/i.test(String(message));
}

/** True if the last thing that the runtime tried was to connect. */
export function failedToConnect(error: unknown): boolean {
  return (
    error instanceof GyreConnectionError &&
    withCauses(error.cause).some(
      (cause) =>
        isNodeConnectError(cause) ||
        (!nodeSyscallOf(cause) &&
          (NOT_CONNECTED_CODES.includes(cause.code) ||
            isOutOfFiles(cause) ||
            NOT_CONNECTED_MESSAGES.test(String(cause.message)))),
    )
  );
}

/**
 * True if an error of fetch does not say what went wrong, as in Workers ("Network connection lost") and browsers
 * ("Failed to fetch"). Node gives a cause, Bun a code, and Deno a cause or a message of this form.
 */
export function isOpaque(error: unknown): boolean {
  const { code, cause, message } = Object(error) as Cause;
  return !(code || cause || /^error sending request/.test(String(message)));
}

export function isTimeout(cause: unknown): boolean {
  return (cause as Cause | undefined)?.name === "TimeoutError";
}

function reasonOf(error: unknown): string {
  if (isTimeout(error)) return "no answer in time";
  const texts = withCauses(error).map(({ message, code }) => message || code);
  return String(texts.findLast((text) => typeof text === "string") ?? error);
}

/** Read by shape, because in a sandbox such as Jest or Next.js the runtime's errors are of another realm. */
type Cause = Partial<
  Record<"name" | "message" | "code" | "syscall" | "path" | "cause" | "errors", unknown>
>;

function withCauses(error: unknown, depth = 0): Cause[] {
  if (!isObject(error) || depth > 8) return [];
  const { errors, cause } = error as Cause;
  // Node tries every address of a host name and aggregates the errors.
  const inner = [...(Array.isArray(errors) ? errors : []), cause];
  return [error, ...inner.flatMap((each) => withCauses(each, depth + 1))];
}
