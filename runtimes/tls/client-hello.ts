/**
 * What the listener reads of a connection before the TLS library does. A caller with `--peer-tls auto` offers two
 * application protocols (ALPN, RFC 7301): AUTO_PROTOCOL, and the name of its authority. They are unauthenticated, so
 * they only select a certificate and explain a failure.
 */
import { Buffer } from "node:buffer";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";

export const AUTO_PROTOCOL = "gyre-auto";

const HANDSHAKE_RECORD = 0x16;
/** Type, version and two bytes of length (RFC 8446, 5.1). */
const RECORD_HEAD_BYTES = 5;

/**
 * Waits for a whole TLS record, which may span several packets, or for the first bytes of anything else (`hello` is
 * then null). Leaves the socket paused, with all bytes unread.
 */
export function onFirstRecord(socket: Socket, done: (hello: Buffer | null) => void): void {
  const chunks: Buffer[] = [];
  let bytes = 0;
  let wantedBytes = 0;
  const onData = (chunk: Buffer): void => {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes < wantedBytes) return;
    const first = Buffer.concat(chunks);
    const isTls = first[0] === HANDSHAKE_RECORD;
    if (isTls) {
      wantedBytes = RECORD_HEAD_BYTES + (bytes < RECORD_HEAD_BYTES ? 0 : first.readUInt16BE(3));
      if (bytes < wantedBytes) return;
    }
    socket.off("data", onData);
    socket.pause();
    socket.unshift(first);
    done(isTls ? first : null);
  };
  socket.on("data", onData);
}

/** Null for a caller without `--peer-tls auto`. The name is too long to occur in a hello by chance. */
export function announcedAuthority(hello: Buffer): string | null {
  return /gyre-secret-[0-9a-f]{12}/.exec(hello.toString("latin1"))?.[0] ?? null;
}

/** Whether the listener has `--peer-tls auto`. The caller knows it even if it has refused the certificate. */
export function usesAuto(socket: TLSSocket): boolean {
  return socket.alpnProtocol === AUTO_PROTOCOL;
}
