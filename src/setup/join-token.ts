/**
 * The join token: all that a further machine needs. It begins like an access token, so `hideTokens` redacts it.
 *
 *     token   = "gyre_join1_" secrets "_" check "_" cluster
 *     secrets = the lines of the cluster secret file, in hex, separated by "."
 *     cluster = base64url of the region and the founders' peer URLs, separated by spaces
 *     check   = the first 8 hex digits of the SHA-256 of secrets "_" cluster
 *
 * test/fixtures/golden/join-token.txt is an example.
 */
import {
  base64UrlDecode,
  base64UrlEncode,
  bytesToHex,
  utf8Decode,
  utf8Encode,
} from "../core/base/bytes.ts";
import type { Crypto } from "../env/crypto.ts";
import { usageError } from "../program/platform/errors.ts";
import type { Platform } from "../program/platform/platform.ts";

export interface JoinToken {
  /** In hex. */
  readonly secrets: readonly string[];
  /** The default for the joining machine. */
  readonly region: string;
  readonly founders: readonly string[];
}

const TOKEN = /^gyre_join1_([0-9a-f.]+)_([0-9a-f]{8})_([\w-]+)$/;
/** More than 32 founders with the longest names need. Longer input is refused. */
const TOKEN_CHARACTERS_MAX = 16_384;

export function formatJoinToken(crypto: Crypto, token: JoinToken): string {
  const secrets = token.secrets.join(".");
  const cluster = base64UrlEncode(utf8Encode([token.region, ...token.founders].join(" ")));
  return `gyre_join1_${secrets}_${checkOf(crypto, secrets, cluster)}_${cluster}`;
}

function checkOf(crypto: Crypto, secrets: string, cluster: string): string {
  return bytesToHex(crypto.sha256(utf8Encode(`${secrets}_${cluster}`))).slice(0, 8);
}

/** `source` is a file, or `-`. @throws CliError (usage), which never shows the token. */
export async function readJoinToken(platform: Platform, source: string): Promise<JoinToken> {
  if (/gyre_join\d|[0-9a-f]{64}/i.test(source)) {
    throw usageError(
      "Refusing a join token on the command line, where other users can read the cluster secret in it. " +
        "Give a file, or - for standard input, and take this command out of your shell's history",
    );
  }
  const text = source === "-" ? await readLine(platform) : await platform.files.readText(source);
  if (text === undefined) throw usageError(`There is no join token file ${source}`);
  const token = parse(platform.crypto, text.trim());
  if (typeof token !== "string") return token;
  throw usageError(
    `Cannot use the join token in ${source === "-" ? "standard input" : source}: ${token}. ` +
      "`gyre setup --print-join-token` prints it on a machine that is set up",
  );
}

/** The token, or what is wrong with it. */
function parse(crypto: Crypto, text: string): JoinToken | string {
  if (text === "") return "it is empty";
  if (/^gyre_[0-9a-f]{16}_/.test(text)) return "it is an access token";
  const version = /^gyre_join(\d+)_/.exec(text)?.[1];
  if (version === undefined) return "it does not begin with gyre_join";
  if (version !== "1") return "it is from a newer version of Gyre, so use that version here too";
  const [, secrets = "", check, cluster = ""] = TOKEN.exec(text) ?? [];
  if (check !== checkOf(crypto, secrets, cluster)) return "it is incomplete or was changed";
  const [region = "", ...founders] = utf8Decode(base64UrlDecode(cluster)).split(" ");
  return { secrets: secrets.split("."), region, founders };
}

/** Stops after the first line with text, so that a pasted token needs no Ctrl-D. */
async function readLine({ stdin, stderr }: Platform): Promise<string> {
  if (stdin.isTerminal) await stderr.write("Paste the join token: ");
  const reader = stdin.stream().getReader();
  const decoder = new TextDecoder();
  let text = "";
  while (!text.trimStart().includes("\n") && text.length <= TOKEN_CHARACTERS_MAX) {
    const { done, value } = await reader.read();
    if (done) break;
    text += decoder.decode(value, { stream: true });
  }
  // Not awaited: stdin would first finish its pending read.
  reader.cancel().catch(() => undefined);
  return text.trimStart().split("\n", 1)[0] ?? "";
}
