/**
 * Connects the members of a machine by Unix domain sockets, one connection for each pair. Each member listens in the
 * machine's private directory, and dials those with a lower index.
 */
import { Buffer } from "node:buffer";
import { rmSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import type { ChannelEnd } from "../../src/machine/channel/channel-end.ts";

/** How soon a restarted member is found. */
const REDIAL_MS = 100;
/** The limit of macOS; Linux allows four more. Some runtimes silently cut a longer path. */
const PATH_BYTES_MAX = 103;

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
  const pathOf = (index: number): string => join(directory, `${index}.sock`);
  const path = pathOf(channel.index);
  const server = createServer((socket) => attach(channel, socket));
  try {
    if (Buffer.byteLength(path) > PATH_BYTES_MAX) {
      throw new Error(`the path of a socket may have at most ${PATH_BYTES_MAX} bytes`);
    }
    rmSync(path, { force: true });
    // The listener stays for errors of `accept`, after which the other member dials again.
    await new Promise<void>((resolve, reject) => server.on("error", reject).listen(path, resolve));
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new Error(`Cannot listen for the machine's other members on ${path}: ${reason}`, {
      cause,
    });
  }
  const hangUps = Array.from({ length: channel.index }, (_, index) => dial(channel, pathOf(index)));
  return {
    close: () => {
      for (const hangUp of hangUps) hangUp();
      server.close();
      channel.close();
    },
  };
}

/** Keeps a connection to `path` until the result is called. */
function dial(channel: ChannelEnd, path: string): () => void {
  let isStopped = false;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let socket: Socket;
  const attempt = (): void => {
    const own = connect(path);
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
    socket.destroy();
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
