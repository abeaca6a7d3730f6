/** Reads the certificate and the key of the HTTPS listener, and checks that a client could complete a handshake. */
import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { Duplex } from "node:stream";
import { connect, createServer, type Server } from "node:tls";
import type { HttpsConfig } from "../../src/config/config-https.ts";
import { certificatesIn, isTruncated, privateKeyIn } from "../../src/config/pem.ts";
import { buildChain, type Chain, describe } from "./certificate-chain.ts";
import { isKeyOf, parseCertificates, parseKey, readPem } from "./credentials.ts";
import { pipeTo } from "./handshake.ts";

export type HttpsFiles = Pick<HttpsConfig, "certFile" | "keyFile">;

/** The contents of `--https-cert` and `--https-key`. */
export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

/** @throws Error that names the file. */
export function readKeyPair({ certFile, keyFile }: HttpsFiles): KeyPair {
  const chain = readPem("--https-cert", certFile);
  // A file that is cut off within a BEGIN line parses, but lacks an intermediate.
  if (isTruncated(chain)) throw new Error(`Cannot use --https-cert ${certFile}: it is truncated`);
  const key = privateKeyIn(readPem("--https-key", keyFile));
  return { cert: certificatesIn(chain).join(""), key };
}

/** Does not check dates. @throws Error that names the file and the cause. */
export async function checkKeyPair(
  { certFile, keyFile }: HttpsFiles,
  pair: KeyPair,
  nowMs: number,
): Promise<Chain> {
  const [own, ...intermediates] = parseCertificates("--https-cert", certFile, pair.cert);
  const refusal = `Cannot use --https-cert ${certFile} with --https-key ${keyFile}`;
  if (!isKeyOf(own, parseKey("--https-key", keyFile, pair.key))) {
    throw new Error(
      `${refusal}: the key does not belong to ${describe(own)}. The server's own certificate must be first in that file`,
    );
  }
  const failure = await tryHandshake(pair);
  if (failure !== null) throw new Error(`${refusal}: a trial handshake failed: ${failure}`);
  return buildChain(own, intermediates, nowMs);
}

/** This server never listens: sockets are handed to it as `connection` events. */
export function httpsServer(pair: KeyPair): Server {
  return createServer({ ...pair, minVersion: "TLSv1.2", ALPNProtocols: ["http/1.1", "http/1.0"] });
}

/** Each runtime has kinds of keys that it loads but cannot sign with. Resolves to the error, or null. */
function tryHandshake(pair: KeyPair): Promise<string | null> {
  const near: Duplex = pipeTo(() => far);
  const far: Duplex = pipeTo(() => near);
  return new Promise<string | null>((resolve, reject) => {
    const server = httpsServer(pair).on("tlsClientError", reject);
    server.on("secureConnection", (socket) => {
      socket.on("error", () => undefined);
      resolve(null);
    });
    server.emit("connection", far);
    // Only the clients know whom they trust. This one sends nothing, and never leaves the process.
    connect({ socket: near, rejectUnauthorized: false }).on("error", reject);
  })
    .catch((error: Error) => error.message.trim())
    .finally(() => {
      near.destroy();
      far.destroy();
    });
}

/** `url` if the certificate is valid for its host. Otherwise the same with the certificate's first exact DNS name. */
export function urlNamedBy(x509: X509Certificate, url: string): string {
  const named = new URL(url);
  const host = named.hostname.replace(/^\[|\]$/g, "");
  const names: readonly string[] =
    x509.subjectAltName?.toLowerCase().match(/(?<=\bdns:)[\w*.-]+/g) ?? [];
  // Deno's `checkHost` knows no wildcards.
  const isListed = names.includes(host) || names.includes(host.replace(/^[^.]+/, "*"));
  if (isIP(host) === 0 ? isListed : x509.checkIP(host) !== undefined) return url;
  // Under `localhost`, others would reach their own machine.
  const name = names.find((each) => !each.includes("*") && each !== "localhost");
  if (name === undefined) return url;
  named.hostname = name;
  return named.origin;
}
