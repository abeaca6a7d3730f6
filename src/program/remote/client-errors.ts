/** Turns client errors into an actionable message and an exit code. */

import { GyreConnectionError, GyreError, GyreHeaderError } from "../../client/contract/errors.ts";
import { isLoopback } from "../../config/loopback.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import { CliError, EXIT, usageError } from "../platform/errors.ts";
import { terminalName } from "../text/output.ts";
import { DEFAULT_URL } from "./connection.ts";

/** A retry, later or at another node, may succeed. */
const NOT_REACHED_STATUSES: ReadonlySet<number> = new Set([429, 502, 503, 504]);
/** By the messages and codes of OpenSSL, BoringSSL and rustls. The first match counts, and only the first has names. */
const CERTIFICATE_FAULTS: readonly (readonly [RegExp, string])[] = [
  [
    /altname|not ?valid ?for ?name/i,
    "The server's certificate is for another name: use a name that it lists, or issue one that has this host as a subject alternative name",
  ],
  [/expired/i, "The server's certificate has expired: renew it, or correct this machine's clock"],
  [
    /not.?yet.?valid|not.?valid.?yet/i,
    "The server's certificate is not valid yet: compare this machine's clock with its issuer's",
  ],
  [
    /CaUsedAsEndEntity/,
    "The server's certificate is that of a CA, which Deno refuses: issue a separate one for the server",
  ],
  [
    /self.signed|issuer|signature|unable to verify/i,
    "The server's certificate is from an unknown CA: give that CA's certificate with --ca-file or GYRE_CA_FILE. If you have, the server may lack an intermediate certificate",
  ],
  [/cert/i, "The server's certificate was refused"],
];
/** Advice of Node and Bun that a user of this command cannot follow. */
const RUNTIME_ADVICE = /; if the root CA is installed locally.*|\. For more information, pass .*/;

/** Undefined for any other error. */
export function explainClientError(error: unknown): CliError | undefined {
  if (error instanceof GyreConnectionError) {
    // OpenSSL ends its messages with a newline.
    const message = error.message.replaceAll(/\s+/g, " ").replace(RUNTIME_ADVICE, "").trim();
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
    exitCode:
      NOT_REACHED_STATUSES.has(error.status) || isProxyError(error) ? EXIT.notReached : EXIT.failed,
    cause: error,
  });
}

/** The error of a batch's item has no `type` either, but Gyre's own statuses end at 507. */
function isProxyError({ status, code }: GyreError): boolean {
  return status > 507 || (status >= 500 && code.startsWith("http_"));
}

/** Suggests plain HTTP only within this machine, because the next command would send the access token unencrypted. */
function connectionHint(error: GyreConnectionError): string {
  const { endpoint } = error;
  if (!endpoint.startsWith("https:"))
    return "Is a node running there? Choose another one with --url or GYRE_URL";
  const fault = certificateFault(error);
  if (fault !== null) return fault;
  if (isLoopback(new URL(endpoint).hostname.replace(/^\[|\]$/g, "")))
    return `Is that the port of --https-listen? If it is that of --listen, did you mean --url ${shellWord(endpoint.replace("https:", "http:"))}?`;
  return "Is a node with --https-cert, or a TLS proxy, running there? Choose another address with --url or GYRE_URL";
}

/** Why this command refused the server's certificate, and the remedy. Null for any other failure. */
export function certificateFault({ endpoint, message }: GyreConnectionError): string | null {
  if (!endpoint.startsWith("https:")) return null;
  // A host or a key may have any of the words in its name, and Deno's messages have the whole URL.
  const { hostname } = new URL(endpoint);
  const isAddress = (word: string): boolean =>
    word.includes("https://") || word.replace(/:\d+$/, "") === hostname;
  const reason = message
    .split(" ")
    .filter((word) => !isAddress(word))
    .join(" ");
  return CERTIFICATE_FAULTS.find(([pattern]) => pattern.test(reason))?.[1] ?? null;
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
  const foreign = `${endpoint} responded with ${status}, and not like a Gyre node`;
  const quote = /\. It said: .*/.exec(message)?.[0] ?? "";
  if (error.wrongAddress) {
    const { origin, pathname } = new URL(endpoint);
    if (pathname === "/") return `${foreign}: give the client address of a node${quote}`;
    const withoutVersion = endpoint.replace(/\/v1$/, "");
    const better = withoutVersion === endpoint ? origin : withoutVersion;
    return `There is no Gyre at ${endpoint}: give the address without ${endpoint.slice(better.length)}, as --url ${shellWord(better)}`;
  }
  if (code.startsWith("http_")) return foreign + quote;
  // Its code is also that of an outage.
  if (error.contended) return `The key is busy, so another node would not help. ${message}`;
  if (code !== "namespace_not_found") return message;
  // Without a command, the advice after the colon is meant for HTTP clients.
  const [fact = ""] = message.split(":");
  const command = /`gyre namespace create.*?`/.exec(message)?.[0] ?? "`gyre namespace create`";
  return `${fact}: see \`gyre namespace list\`, or create it with ${command}`;
}
