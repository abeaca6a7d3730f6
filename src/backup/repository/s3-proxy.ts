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
  { environment, runtime }: Pick<Platform, "environment" | "runtime">,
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
  if (exceptions.some((entry) => matches(entry, bucket))) return null;
  const text = environment[variable]?.trim() ?? "";
  const url = orNull(() => new URL(text.includes("://") ? text : `http://${text}`));
  if (url !== null && /^https?:$/.test(url.protocol)) return { variable, url };
  // The text is not repeated, because it may hold a password.
  throw usageError(
    `Cannot use ${variable}, want a URL like http://proxy.example.com:3128. To connect directly, add ${bucket.hostname} to NO_PROXY`,
  );
}

/** An entry is `*`, a range of addresses, or a host with an optional port. A name covers its subdomains. */
function matches(entry: string, { hostname, port, protocol }: URL): boolean {
  if (entry === "*") return true;
  const address = bitsOf(hostname);
  const [, start = "", length] = /^(.*?)(?:\/(\d+))?$/.exec(entry) ?? [];
  const network = bitsOf(start);
  if (network !== null) {
    const bits = Number(length ?? network.length);
    if (address?.length !== network.length || bits > network.length) return false;
    return address.startsWith(network.slice(0, bits));
  }
  const [, name = "", wantedPort] = /^(?:\*?\.)?(.*?)\.?(?::(\d+))?$/.exec(entry) ?? [];
  const usualPort = protocol === "https:" ? "443" : "80";
  if (name === "" || (wantedPort !== undefined && wantedPort !== (port || usualPort))) return false;
  if (address !== null) return address === bitsOf(name);
  return `.${hostname.replace(/\.$/, "")}`.endsWith(`.${name}`);
}

/** An IP address as 32 or 128 binary digits. Null for any other text. */
function bitsOf(text: string): string | null {
  const binary = (parts: readonly string[], radix: number, bits: number): string =>
    parts.map((part) => Number.parseInt(part, radix).toString(2).padStart(bits, "0")).join("");
  if (/^\d{1,3}(\.\d{1,3}){3}$/.test(text)) return binary(text.split("."), 10, 8);
  const ipv6 = orNull(() => new URL(`http://[${text.replace(/^\[(.*)\]$/, "$1")}]`).hostname);
  if (ipv6 === null) return null;
  const [high = "", low = ""] = ipv6
    .split("::")
    .map((half) => binary(half.match(/\w+/g) ?? [], 16, 16));
  return high + low.padStart(128 - high.length, "0");
}
