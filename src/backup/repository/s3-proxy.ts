/** Chooses the proxy for a bucket from the usual variables. */
import { orNull } from "../../core/base/or-null.ts";
import { usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";

export interface S3Proxy {
  /** The variable that names it. */
  readonly variable: string;
  /** May hold a password, so messages show only its origin. */
  readonly url: URL;
}

/** Null for a direct connection. @throws CliError (usage) */
export function proxyFor(
  { environment, runtime, isInRange }: Pick<Platform, "environment" | "runtime" | "isInRange">,
  bucket: URL,
): S3Proxy | null {
  const isSecure = bucket.protocol === "https:";
  // A proxy could read plain requests, so they take one only where the runtime's own fetch would.
  if (!isSecure && runtime === "node" && environment["NODE_USE_ENV_PROXY"] !== "1") return null;
  const given = (name: string): string | undefined =>
    [name.toLowerCase(), name].find((one) => environment[one]?.trim());
  const variable = given(isSecure ? "HTTPS_PROXY" : "HTTP_PROXY");
  if (variable === undefined) return null;
  const exceptions = environment[given("NO_PROXY") ?? ""]?.toLowerCase().split(/[\s,]+/) ?? [];
  if (exceptions.some((entry) => matches(entry, bucket, isInRange))) return null;
  const text = environment[variable]?.trim() ?? "";
  const url = orNull(() => new URL(text.includes("://") ? text : `http://${text}`));
  if (url !== null && /^https?:$/.test(url.protocol)) return { variable, url };
  // The text is not repeated, because it may hold a password.
  throw usageError(
    `Cannot use ${variable}, want a URL like http://proxy.example.com:3128. To connect directly, add ${bucket.hostname} to NO_PROXY`,
  );
}

/** An entry is `*`, a range of addresses, or a host with an optional port. A name covers its subdomains. */
function matches(
  entry: string,
  { hostname, port, protocol }: URL,
  isInRange: Platform["isInRange"],
): boolean {
  if (entry === "*") return true;
  const address = unbracketed(hostname);
  const [, start = "", bits] = /^(.*?)(?:\/(\d+))?$/.exec(entry) ?? [];
  if (isInRange(address, unbracketed(start), bits === undefined ? null : Number(bits))) return true;
  const [, name = "", wantedPort] = /^(?:\*?\.)?(\[.*\]|[^:]*?)\.?(?::(\d+))?$/.exec(entry) ?? [];
  const usualPort = protocol === "https:" ? "443" : "80";
  if (name === "" || (wantedPort !== undefined && wantedPort !== (port || usualPort))) return false;
  // An address has no subdomains.
  if (/^\[|^[\d.]+$/.test(hostname)) return isInRange(address, unbracketed(name), null);
  return `.${hostname.replace(/\.$/, "")}`.endsWith(`.${name}`);
}

function unbracketed(host: string): string {
  return host.replace(/^\[(.*)\]$/, "$1");
}
