/** One connection of ioredis, with its own login, retries and reconnection switched off. */
import { Buffer } from "node:buffer";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import process from "node:process";
import { hasPassphrase } from "../../src/config/pem.ts";
import { CliError, usageError } from "../../src/program/platform/errors.ts";
import type {
  ClientCertificate,
  RedisConnection,
  RedisServer,
} from "../../src/program/platform/source-access.ts";

const CONNECT_TIMEOUT_MS = 10_000;
/** The longest wait for the next byte of a reply. */
const SILENCE_TIMEOUT_MS = 30_000;
/** The library buffers a reply of any size. This is about twice the values that the import requests at once. */
const REPLIES_BYTES_MAX = 64 * 1024 * 1024;

export async function connectRedis(server: RedisServer): Promise<RedisConnection> {
  const { host, port, isTls, clientCertificate } = server;
  if (clientCertificate !== undefined) checkCertificate(clientCertificate);
  const tls = { ...clientCertificate, ...(isIP(host) === 0 ? { servername: host } : {}) };
  // With DEBUG=*, the library would log every command, including AUTH with its password.
  delete process.env["DEBUG"];
  // The package is CommonJS. A bundler that splits the code gives such a module only a default export.
  const { Redis } = (await import("ioredis")).default;
  const client = new Redis({
    host,
    port,
    ...(isTls ? { tls } : {}),
    protocol: 2,
    lazyConnect: true,
    enableReadyCheck: false,
    enableOfflineQueue: false,
    disableClientInfo: true,
    retryStrategy: () => null,
    connectTimeout: CONNECT_TIMEOUT_MS,
    socketTimeout: SILENCE_TIMEOUT_MS,
  });
  // Only this event has the cause. The promises reject with "Connection is closed".
  let failure: Error | undefined;
  client.on("error", (error: Error) => {
    failure ??= error instanceof AggregateError ? error.errors[0] : error;
  });
  const explained = (cause: Error): Error =>
    (failure ?? cause).message.startsWith("Unknown RESP type")
      ? new Error("it does not speak the protocol of Redis", { cause })
      : (failure ?? cause);
  await client.connect().catch((error: Error) => Promise.reject(explained(error)));
  let receivedBytes = 0;
  client.stream.on("data", (chunk: Uint8Array) => {
    receivedBytes += chunk.length;
    if (receivedBytes <= REPLIES_BYTES_MAX) return;
    failure ??= new CliError(
      `Cannot read Redis at ${host}:${port}: its reply has more than ${REPLIES_BYTES_MAX} bytes`,
    );
    client.stream.destroy();
  });
  return {
    send: async (commands) => {
      receivedBytes = 0;
      const pipeline = client.pipeline();
      for (const [name, ...args] of commands) {
        pipeline.callBuffer(
          name,
          ...args.map((arg) => (typeof arg === "string" ? arg : Buffer.from(arg))),
        );
      }
      return ((await pipeline.exec()) ?? []).map(([error, reply]) => {
        if (error !== null && error.name !== "ReplyError") throw explained(error);
        return error ?? reply;
      });
    },
    close: () => client.disconnect(),
  };
}

/** The runtimes report these mistakes in the terms of their TLS library, or go on without a certificate. */
function checkCertificate({ cert, key }: ClientCertificate): void {
  const parsed = <T>(parse: () => T, message: string): T => {
    try {
      return parse();
    } catch (cause) {
      throw usageError(message, cause);
    }
  };
  const certificate = parsed(
    () => new X509Certificate(cert),
    "Cannot use --source-cert-file: want a certificate in PEM",
  );
  // OpenSSL would ask for the passphrase on the terminal.
  if (hasPassphrase(key))
    throw usageError("Cannot use the private key: it is encrypted. Decrypt it with `openssl pkey`");
  const privateKey = parsed(
    () => createPrivateKey(key),
    "Cannot find the private key of the certificate: give it in PEM with --source-key-file",
  );
  if (!certificate.checkPrivateKey(privateKey))
    throw usageError(
      "Cannot use the private key: it does not belong to the certificate of --source-cert-file",
    );
}
