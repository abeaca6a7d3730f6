/** Turns client errors into an actionable message and an exit code. */

import { GyreConnectionError, GyreError, GyreHeaderError } from "../../client/errors.ts";
import { isLoopback } from "../../config/loopback.ts";
import { shellWord } from "../../core/base/shell-word.ts";
import { DEFAULT_URL } from "./connection.ts";
import { CliError, EXIT, usageError } from "./errors.ts";
import { terminalName } from "./output.ts";

/** A retry, later or at another node, may succeed. */
const NOT_REACHED_STATUSES: ReadonlySet<number> = new Set([429, 502, 503, 504]);
/** Matches the messages and codes of OpenSSL, BoringSSL and rustls. */
const CERTIFICATE_FAULT = /cert|self.signed|issuer|signature/i;

/** Undefined for any other error. */
export function explainClientError(error: unknown): CliError | undefined {
  if (error instanceof GyreConnectionError) {
    // OpenSSL ends its messages with a newline.
    const message = error.message.replaceAll(/\s+/g, " ").trim();
    return new CliError(`${message}. ${connectionHint(error)}`, {
      exitCode: EXIT.notReached,
      cause: error,
    });
  }
  if (error instanceof GyreHeaderError) return usageError(error.message, error);
  if (!(error instanceof GyreError)) return undefined;
  const id = error.requestId === null ? "" : `, request ${error.requestId}`;
  const message = terminalName(`${sentenceOf(error)} (${error.code}${id})`);
  if (error.wrongAddress) return usageError(message, error);
  return new CliError(message, {
    exitCode: NOT_REACHED_STATUSES.has(error.status) ? EXIT.notReached : EXIT.failed,
    cause: error,
  });
}

/** Suggests plain HTTP only within this machine, because the next command would send the access token unencrypted. */
function connectionHint({ endpoint, message }: GyreConnectionError): string {
  if (!endpoint.startsWith("https:"))
    return "Is a node running there? Choose another one with --url or GYRE_URL";
  if (CERTIFICATE_FAULT.test(message.replaceAll(new URL(endpoint).hostname, ""))) {
    return "The server's certificate must be valid, and name this host. If a private CA has signed it, set NODE_EXTRA_CA_CERTS (on Deno, DENO_CERT) to that CA's file";
  }
  if (isLoopback(new URL(endpoint).hostname.replace(/^\[|\]$/g, "")))
    return `Nodes serve plain http: did you mean --url ${shellWord(endpoint.replace("https:", "http:"))}?`;
  return "Is a TLS proxy running there? Nodes need one to serve https. Choose another address with --url or GYRE_URL";
}

/** True if the error, or one of its causes, says that there is no node at the default address. */
export function missesDefaultNode(error: unknown): boolean {
  const isAbsent =
    error instanceof GyreConnectionError || (error instanceof GyreError && error.wrongAddress);
  if (isAbsent) return error.endpoint === DEFAULT_URL;
  return error instanceof Error && missesDefaultNode(error.cause);
}

function sentenceOf(error: GyreError): string {
  const { code, message, endpoint, status } = error;
  if (error.wrongAddress) {
    const { origin, pathname } = new URL(endpoint);
    if (pathname === "/")
      return `${endpoint} responded with ${status}, and not like a Gyre node: give the client address of a node`;
    const withoutVersion = endpoint.replace(/\/v1$/, "");
    const better = withoutVersion === endpoint ? origin : withoutVersion;
    return `There is no Gyre at ${endpoint}: give the address without ${endpoint.slice(better.length)}, as --url ${shellWord(better)}`;
  }
  if (code.startsWith("http_"))
    return `${endpoint} responded with ${status}, and not like a Gyre node`;
  if (code !== "namespace_not_found") return message;
  // Without a command, the advice after the colon is meant for HTTP clients.
  const [fact = ""] = message.split(":");
  const command = /`gyre namespace create.*?`/.exec(message)?.[0] ?? "`gyre namespace create`";
  return `${fact}: see \`gyre namespace list\`, or create it with ${command}`;
}
