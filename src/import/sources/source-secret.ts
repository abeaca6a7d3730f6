/** The credentials of a source. They have their own flags and variable, so Gyre's token is never sent instead. */
import { certificatesIn, privateKeyIn } from "../../config/pem.ts";
import { encodingFault } from "../../config/text-encoding.ts";
import { usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { ClientCertificate } from "../../program/platform/source-access.ts";
import { terminalName } from "../../program/text/output.ts";

export const SECRET_PLACES = "GYRE_SOURCE_SECRET or the file of --source-secret-file";
const QUOTED_CHARS_MAX = 300;

/** @throws CliError (usage), which names neither the secret nor the path: one may be given in place of the other. */
export async function readSecret(
  platform: Platform,
  path: string | undefined,
): Promise<string | undefined> {
  if (path === undefined)
    return platform.environment["GYRE_SOURCE_SECRET"]?.replace(/[\r\n]+$/, "") || undefined;
  const text = await readFlagFile(platform, "--source-secret-file", path);
  // A password may begin or end with a space.
  const line = /^\uFEFF?([^\r\n\uFEFF]+)[\r\n]*$/.exec(text)?.[1];
  const fault = encodingFault(text) ?? (line === undefined ? "want one line in the file" : null);
  if (fault !== null) throw usageError(`Cannot use --source-secret-file: ${fault}`);
  return line;
}

/** Undefined if neither file is given. @throws CliError (usage) */
export async function readClientCertificate(
  platform: Platform,
  certPath: string | undefined,
  keyPath: string | undefined,
): Promise<ClientCertificate | undefined> {
  if (certPath === undefined) {
    if (keyPath === undefined) return undefined;
    throw usageError("Cannot use --source-key-file without --source-cert-file");
  }
  const cert = await readFlagFile(platform, "--source-cert-file", certPath);
  const key =
    keyPath === undefined ? cert : await readFlagFile(platform, "--source-key-file", keyPath);
  return { cert: certificatesIn(cert).join(""), key: privateKeyIn(key) };
}

async function readFlagFile({ files }: Platform, flag: string, path: string): Promise<string> {
  const text = await files.readText(path).catch(() => undefined);
  if (text !== undefined) return text;
  throw usageError(`Cannot use ${flag}: there is no readable file at that path`);
}

/** Makes a server's message safe to print. Some servers echo the credentials that they refuse. */
export function quoteServer(message: string, secret: string | undefined): string {
  const hidden = secret === undefined ? message : message.replaceAll(secret, "[secret]");
  return terminalName(hidden.trim().slice(0, QUOTED_CHARS_MAX));
}

/** @throws CliError (usage), which does not repeat the address, unless it is a URL without a password or a query. */
export function parseSourceUrl(given: string, wanted: string): URL {
  const url = URL.canParse(given) ? new URL(given) : null;
  if (url !== null && url.hostname !== "" && url.password + url.search + url.hash === "")
    return url;
  throw badAddress(wanted);
}

export function badAddress(wanted: string): Error {
  return usageError(
    `Cannot use the address of the source: want ${wanted}. A password or token belongs in ${SECRET_PLACES}`,
  );
}
