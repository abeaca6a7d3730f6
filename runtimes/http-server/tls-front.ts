/** Puts TLS in front of a node:http server, which does not listen, and gets each connection after its handshake. */
import type { Server } from "node:http";
import { createServer, type Socket } from "node:net";
import type { Server as TlsServer } from "node:tls";
import { clearTimeout, setTimeout } from "../system/real-timers.ts";
import { httpsServer, type KeyPair } from "../tls/https-credentials.ts";
import { NOT_ENCRYPTED } from "./refusals.ts";
import { refuseOnWire } from "./refuse-node.ts";

const HANDSHAKE_RECORD = 0x16;

export class TlsFront {
  /** To be bound and closed in place of the server. Its options are those of node:http. */
  readonly acceptor = createServer({ allowHalfOpen: true, noDelay: true }, (socket) =>
    this.#begin(socket),
  );
  /** Called for a connection that has closed in the middle of its handshake. */
  onAbandoned: () => void = () => undefined;
  readonly #server: Server;
  /** The connections that the server does not have yet, by `nameOf`. */
  readonly #pending = new Map<
    string,
    { readonly socket: Socket; readonly timer: NodeJS.Timeout }
  >();
  readonly #certificate: { readonly pems: KeyPair };
  readonly #timeoutMs: number;
  #current: { readonly pems: KeyPair; readonly server: TlsServer } | null = null;

  /** `timeoutMs` counts from the accept, however the client spreads its bytes. */
  constructor(server: Server, certificate: { readonly pems: KeyPair }, timeoutMs: number) {
    this.#server = server;
    this.#certificate = certificate;
    this.#timeoutMs = timeoutMs;
    // Deno closes each connection after one response unless its server is listening.
    Object.defineProperty(server, "listening", { value: true });
    // node:http times requests only between these two.
    this.acceptor.once("listening", () => server.emit("listening"));
    this.acceptor.once("close", () => server.close());
  }

  /** Closes the connections whose handshake has not ended. None of them has had a request executed. */
  abortHandshakes(): void {
    for (const { socket } of this.#pending.values()) socket.destroy();
  }

  #begin(socket: Socket): void {
    socket.on("error", () => socket.destroy());
    // The client has already reset it.
    if (socket.remotePort === undefined) {
      socket.destroy();
      return;
    }
    const name = nameOf(socket);
    const timer = setTimeout(() => socket.destroy(), this.#timeoutMs);
    this.#pending.set(name, { socket, timer });
    socket.once("close", () => {
      clearTimeout(timer);
      if (this.#pending.get(name)?.socket !== socket) return;
      this.#pending.delete(name);
      if (socket.bytesRead > 0) this.onAbandoned();
    });
    // A port check would otherwise stay half-open until the timeout.
    const onEnd = (): void => void socket.end();
    socket.once("end", onEnd).once("data", (first: Buffer) => {
      if (first[0] !== HANDSHAKE_RECORD) {
        refuseOnWire(socket, NOT_ENCRYPTED);
        socket.end();
        return;
      }
      socket.off("end", onEnd).pause().unshift(first);
      // The TLS socket inherits this. A handshake whose client has left would otherwise stay open until the timeout.
      socket.allowHalfOpen = false;
      this.#tlsServer().emit("connection", socket);
    });
  }

  /** A renewal gets a new server. Open connections keep the one that they began with. */
  #tlsServer(): TlsServer {
    const { pems } = this.#certificate;
    if (this.#current?.pems === pems) return this.#current.server;
    const server = httpsServer(pems);
    // Not logged: a public port gets scans all day, and a client that refuses the certificate says why itself.
    server.on("tlsClientError", (_, socket) => socket.destroy());
    server.on("secureConnection", (socket) => {
      const name = nameOf(socket);
      clearTimeout(this.#pending.get(name)?.timer);
      this.#pending.delete(name);
      socket.allowHalfOpen = true;
      if ("Deno" in globalThis) pauseTcpToo(socket);
      this.#server.emit("connection", socket);
    });
    this.#current = { pems, server };
    return server;
  }
}

/** A socket's internal handle, which no runtime documents. */
interface Handle {
  readStart(): unknown;
  readStop(): unknown;
  readonly _parent?: Handle;
}

/** A paused TLS socket of Deno goes on reading, and buffers all that a client sends. */
export function pauseTcpToo(socket: Socket): void {
  const { _handle: tls } = socket as Socket & { readonly _handle?: Handle | null };
  const tcp = tls?._parent;
  if (!tls || tcp === undefined) return;
  for (const name of ["readStart", "readStop"] as const) {
    const own = tls[name];
    tls[name] = () => {
      // First, because a start delivers buffered data, which may pause the socket again.
      tcp[name]();
      return own.call(tls);
    };
  }
}

/** Unique among the open connections of one listener, and equal for a TCP socket and its TLS wrapper. */
function nameOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}
