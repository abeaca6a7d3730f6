/**
 * Connects the members of a machine by Unix domain sockets, one connection for each pair. Each member listens in the
 * machine's private directory, and dials those with a lower index.
 */
import type { Buffer } from "node:buffer";
import { rmSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import type { ChannelEnd } from "../../src/machine/channel/channel-end.ts";
import { SocketDirectory } from "../system/socket-directory.ts";

/** How soon a restarted member is found. */
const REDIAL_MS = 100;

export interface ChannelSockets {
  /** Closes the channel too. */
  close(): void;
}

/**
 * REQUIRES: only the machine's user can enter `directory`, and this process holds the lock of its member's data, so
 * that a socket file in its place is a dead one. @throws Error if it cannot listen.
 */
export async function connectChannel(
  channel: ChannelEnd,
  directory: string,
): Promise<ChannelSockets> {
  const sockets = new SocketDirectory(directory);
  const pathOf = (index: number): string => sockets.pathOf(`${index}.sock`);
  const server = createServer((socket) => attach(channel, socket));
  try {
    const path = pathOf(channel.index);
    rmSync(path, { force: true });
    // The listener stays for errors of `accept`, after which the other member dials again.
    await new Promise<void>((resolve, reject) => server.on("error", reject).listen(path, resolve));
  } catch (cause) {
    sockets.close();
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new Error(`Cannot listen for the machine's other members in ${directory}: ${reason}`, {
      cause,
    });
  }
  const hangUps = Array.from({ length: channel.index }, (_, index) =>
    dial(channel, () => pathOf(index)),
  );
  return {
    close: () => {
      for (const hangUp of hangUps) hangUp();
      server.close();
      channel.close();
      sockets.close();
    },
  };
}

/** Keeps a connection to the socket until the result is called. */
function dial(channel: ChannelEnd, pathOf: () => string): () => void {
  let isStopped = false;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let socket: Socket | undefined;
  const attempt = (): void => {
    let own: Socket;
    try {
      own = connect(pathOf());
    } catch {
      // A link to the directory cannot be renewed now.
      timer = setTimeout(attempt, REDIAL_MS);
      return;
    }
    socket = own;
    own.once("connect", () => attach(channel, own));
    // That member is down. "close" follows.
    own.on("error", () => own.destroy());
    own.once("close", () => {
      if (!isStopped) timer = setTimeout(attempt, REDIAL_MS);
    });
  };
  attempt();
  return () => {
    isStopped = true;
    clearTimeout(timer);
    socket?.destroy();
  };
}

function attach(channel: ChannelEnd, socket: Socket): void {
  const link = channel.attach({
    write: (bytes) => void socket.write(bytes),
    queuedBytes: () => socket.writableLength,
    close: () => void socket.destroy(),
  });
  const close = (): void => link.close();
  socket.on("data", (chunk: Buffer) => link.onData(chunk));
  socket.on("end", close).on("error", close).on("close", close);
}
