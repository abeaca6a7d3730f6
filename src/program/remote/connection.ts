/** Makes a client for a cluster from the flags and the environment. */

import { createClient, type GyreClient } from "../../client/client.ts";
import type { HttpResponse } from "../../client/contract/http.ts";
import type { Time } from "../../client/operations/pace.ts";
import { onAbort } from "../../client/transport/signals.ts";
import { explainSlip, findSlip } from "../../config/config-slips.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import type { Clock } from "../../env/clock.ts";
import { usageError } from "../platform/errors.ts";
import type { Fetches, Platform } from "../platform/platform.ts";

export const DEFAULT_URL = "http://127.0.0.1:7070";

export interface ConnectionFlags {
  readonly url?: string | undefined;
  readonly "token-file"?: string | undefined;
  readonly "ca-file"?: string | undefined;
  readonly "timeout-ms"?: string | undefined;
  readonly namespace?: string | undefined;
}

interface ConnectOptions {
  readonly retries?: number;
  /** Uses `fetchPatiently`. */
  readonly isPatient?: boolean;
  /** Overrides the user's token. */
  readonly token?: string;
  /** The id of the restore that the requests are a part of. */
  readonly restore?: string;
}

/** The default in place of an empty variable would be another cluster or namespace. @throws CliError (usage) */
function targetVariable(platform: Platform, name: string, flag: string): string | undefined {
  const value = platform.environment[name];
  if (value !== "") return value;
  throw usageError(`${name} is set, but empty. Give it a value, unset it, or use ${flag}`);
}

/** From `--namespace` or GYRE_NAMESPACE, if any. @throws CliError (usage) */
export function givenNamespace(platform: Platform, flags: ConnectionFlags): string | undefined {
  return flags.namespace ?? targetVariable(platform, "GYRE_NAMESPACE", "--namespace");
}

/** From `--url` or GYRE_URL, if any. @throws CliError (usage) */
export function givenUrl(platform: Platform, flags: ConnectionFlags): string | undefined {
  return flags.url ?? targetVariable(platform, "GYRE_URL", "--url");
}

/** @throws CliError (usage) if the name is empty, or has stray characters from an environment file. */
export function namespaceOf(platform: Platform, flags: ConnectionFlags): string {
  const name = givenNamespace(platform, flags) ?? "default";
  const slip = findSlip(name);
  if (slip === null) return name;
  const from = flags.namespace === undefined ? " (from GYRE_NAMESPACE)" : "";
  throw usageError(`Cannot use --namespace ${JSON.stringify(name)}${from}: ${explainSlip(slip)}`);
}

/** The servers' base addresses, for messages. */
export function urlsOf(platform: Platform, flags: ConnectionFlags): readonly string[] {
  return (givenUrl(platform, flags) ?? DEFAULT_URL).split(",");
}

/** With a base URL below a key route, every request would address a key, and a put would store the wrong one. */
function refuseKeyAddress(url: string): void {
  const at = url.search(/\/v1\/(?:kv|keys|watch|batch|transaction)(?:\/|$)/);
  if (at === -1) return;
  throw usageError(
    `Cannot use ${url}: give only the server's address, as in --url ${shellWord(url.slice(0, at))}`,
  );
}

/** The access token from `--token-file` or GYRE_TOKEN, if any. @throws CliError, which never contains the token. */
export async function givenToken(
  platform: Platform,
  flags: ConnectionFlags,
): Promise<string | undefined> {
  const path = flags["token-file"];
  const fromFile = path === undefined ? undefined : await platform.files.readText(path);
  if (path !== undefined && fromFile === undefined) {
    throw usageError(`There is no token file ${path}`);
  }
  const token = (fromFile ?? platform.environment["GYRE_TOKEN"] ?? "").trim();
  if (token === "" && path === undefined) return undefined;
  if (/^[\x21-\x7e]+$/.test(token)) return token;
  throw usageError(
    `Cannot use the access token in ${path ?? "GYRE_TOKEN"}: want one line, as printed by \`gyre token create\``,
  );
}

/** @throws CliError (usage) if the CA file is unusable. */
async function fetchesOf(platform: Platform, flags: ConnectionFlags): Promise<Fetches> {
  const path = flags["ca-file"] ?? (platform.environment["GYRE_CA_FILE"] || undefined);
  if (path === undefined) return platform;
  try {
    const pem = await platform.files.readText(path);
    if (pem === undefined) throw new Error("there is no such file");
    return platform.trusting(pem);
  } catch (cause) {
    const from = flags["ca-file"] === undefined ? " (from GYRE_CA_FILE)" : "";
    const given = `--ca-file ${JSON.stringify(path)}${from}`;
    throw usageError(`Cannot use ${given}: ${(cause as Error).message}`, cause);
  }
}

/** @throws CliError (usage) for an invalid address. */
export async function connect(
  platform: Platform,
  flags: ConnectionFlags,
  { retries, isPatient = false, token: instead, restore }: ConnectOptions = {},
): Promise<GyreClient> {
  const token = instead ?? (await givenToken(platform, flags));
  const endpoints = urlsOf(platform, flags);
  endpoints.forEach(refuseKeyAddress);
  const timeoutMs = timeoutMsOf(flags);
  const { fetch, fetchPatiently } = await fetchesOf(platform, flags);
  try {
    return createClient({
      // Commands write out what they read, so numbers must keep their notation.
      numbers: "notation",
      // Each command limits its own concurrency, and `gyre bench` must send what it reports.
      connections: Number.POSITIVE_INFINITY,
      endpoints,
      // GYRE_NAMESPACE does not concern a command without --namespace.
      ...("namespace" in flags && { namespace: namespaceOf(platform, flags) }),
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
      ...(retries === undefined ? {} : { retries }),
      ...(token === undefined ? {} : { token }),
      ...(restore === undefined ? {} : { headers: { "gyre-restore": restore } }),
      world: {
        fetch: isPatient ? fetchPatiently : fetch,
        sendsOnce: true,
        ...timeOf(platform.clock),
        chance: () => platform.random.below(2 ** 32) / 2 ** 32,
      },
    });
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    const slip = findSlip(endpoints.join(","));
    throw usageError(error.message + (slip === null ? "" : `: ${explainSlip(slip)}`));
  }
}

export function timeOf(clock: Clock): Time {
  return {
    nowMs: () => clock.monotonicMs(),
    sleep: (delayMs, signal) => sleep(clock, delayMs, signal),
  };
}

/** An abort cancels the timer: a watch starts one for every chunk that it reads. */
function sleep(clock: Clock, delayMs: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.after(delayMs, () => {
      forgetSignal();
      resolve();
    });
    const forgetSignal = onAbort(signal, () => timer.cancel());
  });
}

/** Parses a response body. The server is trusted to send a `T`. */
export function jsonOf<T>({ body }: { readonly body: Uint8Array }): T {
  return JSON.parse(new TextDecoder().decode(body)) as T;
}

export function sendGet(client: GyreClient, target: string, accept = [200]): Promise<HttpResponse> {
  return client.send({ method: "GET", target, repeatable: true, accept });
}

export async function getJson<T>(client: GyreClient, target: string): Promise<T> {
  return jsonOf(await sendGet(client, target));
}

export async function putJson<T>(client: GyreClient, target: string, value: object): Promise<T> {
  const content = { headers: { "content-type": "application/json" }, body: JSON.stringify(value) };
  const request = { method: "PUT", target, repeatable: true, accept: [200, 201] } as const;
  return jsonOf(await client.send({ ...request, ...content }));
}

/** Undefined when the flag was not given. @throws CliError (usage) */
export function parseCount(
  flag: string,
  given: string | undefined,
  least: number,
  most: number,
): number | undefined {
  if (given === undefined) return undefined;
  const value = Number(given);
  if (/^\d{1,15}$/.test(given) && value >= least && value <= most) return value;
  throw usageError(
    `Cannot use ${flag} ${JSON.stringify(given)}, want a whole number from ${least} to ${most}`,
  );
}

/** Undefined without `--timeout-ms`. @throws CliError (usage) */
export function timeoutMsOf(flags: ConnectionFlags): number | undefined {
  return parseCount("--timeout-ms", flags["timeout-ms"], 1, 3_600_000);
}
