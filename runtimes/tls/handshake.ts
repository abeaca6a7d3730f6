/** Both sides of a mutual TLS handshake, and its errors in words. */
import { Duplex } from "node:stream";
import {
  type ConnectionOptions,
  connect,
  createSecureContext,
  createServer,
  type SecureContext,
  type Server,
  type TLSSocket,
  type TlsOptions,
} from "node:tls";
import { setImmediate } from "../system/real-timers.ts";

/** The contents of `--peer-cert`, `--peer-key` and `--peer-ca`, or what `--peer-tls auto` derives in their place. */
export interface Pems {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

/** By default, NODE_TLS_REJECT_UNAUTHORIZED=0 would turn the check of the peer off. */
const STRICT = { minVersion: "TLSv1.3", rejectUnauthorized: true } as const;
const UNKNOWN_AUTHORITY = "is not signed by an authority in this node's --peer-ca";

/** By OpenSSL's verification error. Each completes "the certificate ...". */
const VERIFY_ERRORS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "or its authority has expired",
  CERT_NOT_YET_VALID: "is not valid yet: compare the clocks",
  INVALID_PURPOSE: "does not allow signatures for both serverAuth and clientAuth",
  CERT_SIGNATURE_FAILURE: `${UNKNOWN_AUTHORITY}, or two authorities there have the same name`,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNKNOWN_AUTHORITY,
  SELF_SIGNED_CERT_IN_CHAIN: UNKNOWN_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT: UNKNOWN_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNKNOWN_AUTHORITY,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNKNOWN_AUTHORITY,
};

/** Parsing the key and the certificates for each connection would add a fifth to its cost. */
const clientContexts = new WeakMap<Pems, SecureContext>();

export function tlsClient(pems: Pems, to: ConnectionOptions): TLSSocket {
  const secureContext = clientContexts.getOrInsertComputed(pems, () =>
    createSecureContext({ ...pems, ...STRICT }),
  );
  return connect({ ...to, secureContext, ...STRICT, checkServerIdentity: () => undefined });
}

/** This server never listens: sockets are handed to it as `connection` events. */
export function tlsServer(pems: Pems, more: Pick<TlsOptions, "ALPNProtocols"> = {}): Server {
  return createServer({ ...more, ...pems, ...STRICT, requestCert: true });
}

/** Why this side refused the other's certificate, as the end of "the certificate ...". Null if it did not. */
export function verifyError(socket: TLSSocket): string | null {
  // The runtimes give the error's code, although the type says Error.
  const code: unknown = socket.authorizationError;
  if (code === null || code === undefined) return null;
  return `${VERIFY_ERRORS[String(code)] ?? "was refused"} (${String(code)})`;
}

/** Connects a client and a server with the same files, in memory. Resolves to the error, or null if both accept. */
export function trialHandshake(pems: Pems): Promise<string | null> {
  const near: Duplex = pipeTo(() => far);
  const far: Duplex = pipeTo(() => near);
  return new Promise<string | null>((resolve) => {
    const failed = (error: Error, socket: TLSSocket): void => {
      const refusal = verifyError(socket);
      resolve(refusal === null ? error.message : `the certificate ${refusal}`);
    };
    const server = tlsServer(pems);
    server.on("tlsClientError", failed);
    // In TLS 1.3 the server finishes last, and a client that refuses it never sends its own certificate.
    server.on("secureConnection", (socket) => {
      socket.on("error", () => undefined);
      resolve(null);
    });
    server.emit("connection", far);
    const client = tlsClient(pems, { socket: near });
    client.on("error", (error: Error) => failed(error, client));
  })
    .catch((error: Error) => error.message)
    .finally(() => {
      near.destroy();
      far.destroy();
    });
}

/** One end of a connection in memory. */
export function pipeTo(other: () => Duplex): Duplex {
  return new Duplex({
    read: () => undefined,
    write: (chunk: Uint8Array, _encoding, done) => {
      const copy = new Uint8Array(chunk);
      // The TLS library is not reentrant.
      setImmediate(() => {
        other().push(copy);
        done();
      });
    },
  });
}
