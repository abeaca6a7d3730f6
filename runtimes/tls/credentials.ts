/** Reads the three PEM files, and checks that two nodes with these files could talk to each other. */
import { Buffer } from "node:buffer";
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import type { PeerTlsConfig } from "../../src/config/config-peer-tls.ts";
import { certificatesIn, hasPassphrase, privateKeyIn } from "../../src/config/pem.ts";
import {
  ambiguousIssuer,
  buildChain,
  type Chain,
  chainFault,
  dateFault,
  describe,
  type FiledCertificate,
} from "./certificate-chain.ts";
import { type Pems, trialHandshake } from "./handshake.ts";

export interface Credentials {
  readonly pems: Pems;
  readonly chain: Chain;
  /** Set if these files work, but certificates of another authority in `--peer-ca` may not. */
  readonly ambiguity: string | null;
}

/** In DER: the algorithm id-ecPublicKey, followed by a SEQUENCE of parameters instead of a curve's name (RFC 5480). */
const EXPLICIT_CURVE = Buffer.from("06072a8648ce3d020130", "hex");

/** @throws Error that names the file. */
export function readPems({ certFile, keyFile, caFile }: PeerTlsConfig): Pems {
  return {
    cert: certificatesIn(readPem("--peer-cert", certFile)).join(""),
    key: privateKeyIn(readPem("--peer-key", keyFile)),
    ca: certificatesIn(readPem("--peer-ca", caFile)).join(""),
  };
}

/** @throws Error that names the file, the cause and the remedy. */
export async function checkCredentials(
  config: PeerTlsConfig,
  pems: Pems,
  nowMs: number,
): Promise<Credentials> {
  const { certFile, keyFile, caFile } = config;
  const [own, ...intermediates] = parseCertificates("--peer-cert", certFile, pems.cert);
  const authorities = parseCertificates("--peer-ca", caFile, pems.ca);
  refuseExplicitCurve([own, ...intermediates]);
  const key = parseKey("--peer-key", keyFile, pems.key);
  if (!isKeyOf(own, key)) {
    throw new Error(
      `Cannot use --peer-cert ${certFile} with --peer-key ${keyFile}: the key does not belong to ${describe(own)}. The node's own certificate must be first in that file`,
    );
  }
  // Bun cannot read a key with an explicit curve. In an authority outside this chain, it does no harm.
  const usable = authorities.filter((each) => !hasExplicitCurve(each));
  const chain = buildChain(own, [...usable, ...intermediates], nowMs);
  for (const each of chain) {
    const fault = dateFault(each, nowMs);
    if (fault !== null) throw unusable(fault);
  }
  // The TLS library decides. The chain only explains its verdict.
  const failure = await trialHandshake(pems);
  if (failure === null) return { pems, chain, ambiguity: ambiguousIssuer(chain, usable) };
  refuseExplicitCurve(authorities);
  throw unusable(
    chainFault(chain, usable) ??
      `a trial handshake with --peer-cert ${certFile}, --peer-key ${keyFile} and --peer-ca ${caFile} failed: ${failure}`,
  );
}

function unusable(reason: string): Error {
  return new Error(`Cannot use TLS between nodes: ${reason}`);
}

function refuseExplicitCurve(certificates: readonly FiledCertificate[]): void {
  const explicit = certificates.find(hasExplicitCurve);
  if (explicit === undefined) return;
  throw unusable(
    `the key of ${describe(explicit)} has explicit curve parameters, as LibreSSL on macOS writes them. Create it again with -pkeyopt ec_param_enc:named_curve`,
  );
}

function hasExplicitCurve({ x509 }: FiledCertificate): boolean {
  return x509.raw.includes(EXPLICIT_CURVE);
}

export function isKeyOf({ x509 }: FiledCertificate, key: KeyObject): boolean {
  // Comparing keys of different types leaves an error in OpenSSL's queue.
  return x509.publicKey.asymmetricKeyType === key.asymmetricKeyType && x509.checkPrivateKey(key);
}

export function readPem(flag: string, file: string): string {
  let text: string;
  try {
    text = readFileSync(file, "utf8");
  } catch (cause) {
    throw new Error(`Cannot read ${flag} ${file}: ${(cause as Error).message}`, { cause });
  }
  if (text.includes("-----BEGIN ")) return text;
  throw new Error(
    `Cannot use ${flag} ${file}: it is not a PEM file (no "-----BEGIN ..." line in UTF-8)`,
  );
}

export function parseCertificates(
  flag: FiledCertificate["flag"],
  file: string,
  text: string,
): Chain {
  const [first, ...rest] = certificatesIn(text).map((pem, index) => {
    try {
      return { x509: new X509Certificate(pem), flag, file };
    } catch (cause) {
      const reason = `certificate ${index + 1} in it is truncated or corrupt`;
      throw new Error(`Cannot use ${flag} ${file}: ${reason}`, { cause });
    }
  });
  if (first !== undefined) return [first, ...rest];
  throw new Error(`Cannot use ${flag} ${file}: it has no "-----BEGIN CERTIFICATE-----" line`);
}

export function parseKey(flag: string, file: string, text: string): KeyObject {
  const refusal = `Cannot use ${flag} ${file}`;
  if (hasPassphrase(text)) {
    throw new Error(`${refusal}: it has a passphrase. Remove that with \`openssl pkey\``);
  }
  try {
    return createPrivateKey(text);
  } catch (cause) {
    throw new Error(`${refusal}: it holds no valid private key`, { cause });
  }
}
