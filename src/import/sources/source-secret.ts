/** The credentials of a source. They have their own flags and variable, so Gyre's token is never sent instead. */
import { fileText } from "../../config/file-text.ts";
import { certificatesIn, privateKeyIn } from "../../config/pem.ts";
import { usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { ClientCertificate } from "../../program/platform/source-access.ts";
import { terminalName } from "../../program/text/output.ts";

export const SECRET_PLACES = "GYRE_SOURCE_SECRET or the file of --source-secret-file";
const QUOTED_CHARS_MAX = 300;

/** @throws CliError (usage) or ConfigError. Neither shows the secret, or a missing path, which may be the secret. */
export async function readSecret(
  platform: Platform,
  path: string | undefined,
): Promise<string | undefined> {
  if (path === undefined)
    return platform.environment["GYRE_SOURCE_SECRET"]?.replace(/[\r\n]+$/, "") || undefined;
  const text = await readFlagFile(platform, "--source-secret-file", path);
  // A password may begin or end with a space.
  const line = /^([^\r\n]+)[\r\n]*$/.exec(text)?.[1];
  if (line === undefined)
    throw usageError("Cannot use --source-secret-file: want one line in the file");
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
  const bytes = await files.readBytes(path).catch(() => undefined);
  if (bytes !== undefined) return fileText(path, bytes);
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
