/** A TCP relay on loopback that delays bytes as a long link does. It has no bandwidth limit, loss or slow start. */
import { once } from "node:events";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";

export interface Link {
  readonly rttMs: number;
  /** Once set, nothing arrives any more, not even the end of a connection. */
  isCut?: boolean;
}

export interface RelayOptions {
  readonly port: number;
  readonly targetPort: number;
  /** For all callers but those in `callers`. */
  readonly rttMs: number;
  /** The processes that reach the target over a link of their own. */
  readonly callers?: () => readonly { readonly pid: number | undefined; readonly link: Link }[];
}

/** Listens until this process exits, or until the function that it returns is called. */
export async function startRelay(options: RelayOptions): Promise<() => void> {
  const { port, targetPort, rttMs, callers } = options;
  const listener = createServer({ noDelay: true, allowHalfOpen: true }, (caller) => {
    const acceptedMs = performance.now();
    const socket = callers === undefined ? null : otherEndOf(caller);
    const known = callers?.().find(({ pid }) => socket !== null && holds(pid, socket));
    const link = known?.link ?? { rttMs };
    const host = "127.0.0.1";
    const target = connect({ host, port: targetPort, noDelay: true, allowHalfOpen: true });
    // The TCP handshake takes a round trip before the caller can send.
    forward(caller, target, link, acceptedMs + link.rttMs);
    forward(target, caller, link, acceptedMs);
  });
  await once(listener.listen(port, "127.0.0.1").unref(), "listening");
  return () => void listener.close();
}

/** Repeats what happens on `from` on `to`, in order and half a round trip later. Nothing departs before `opensMs`. */
function forward(from: Socket, to: Socket, link: Link, opensMs: number): void {
  const inFlight: { readonly dueMs: number; readonly deliver: () => void }[] = [];
  const drain = (): void => {
    for (let next = inFlight[0]; next !== undefined; next = inFlight[0]) {
      const waitMs = next.dueMs - performance.now();
      if (waitMs > 0) {
        setTimeout(drain, waitMs);
        return;
      }
      inFlight.shift();
      if (link.isCut !== true) next.deliver();
    }
  };
  const send = (deliver: () => void): void => {
    const dueMs = Math.max(performance.now(), opensMs) + link.rttMs / 2;
    if (inFlight.push({ dueMs, deliver }) === 1) drain();
  };
  from.on("data", (chunk) => send(() => to.write(chunk)));
  from.on("end", () => send(() => to.end()));
  from.on("error", () => send(() => to.destroy()));
}

/**
 * Reading Linux's tables takes tens of milliseconds. Done for each of a burst of connections, it would stall the relay
 * until requests time out and open yet more. So one reading serves all connections that it lists.
 */
let tables = { readMs: 0, sockets: "", filesByPid: new Map<number, string[]>() };
/** Too short for a pair of ports to be used again. */
const TABLES_LIFE_MS = 1_000;

/** All callers have the same address, so this asks Linux for the caller's socket. Null if it is closed. */
function otherEndOf(accepted: Socket): string | null {
  const hex = (port = 0): string => `0100007F:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  const row = `${hex(accepted.remotePort)} ${hex(accepted.localPort)} 01 `;
  if (performance.now() - tables.readMs > TABLES_LIFE_MS || !tables.sockets.includes(row)) {
    const sockets = readFileSync("/proc/net/tcp", "latin1");
    tables = { readMs: performance.now(), sockets, filesByPid: new Map() };
  }
  const at = tables.sockets.indexOf(row);
  if (at < 0) return null;
  const inode = tables.sockets.slice(at, tables.sockets.indexOf("\n", at)).split(/ +/)[8];
  return `socket:[${inode}]`;
}

function holds(pid: number | undefined, socket: string): boolean {
  if (pid === undefined) return false;
  const files = tables.filesByPid.get(pid) ?? openFilesOf(pid);
  tables.filesByPid.set(pid, files);
  return files.includes(socket);
}

function openFilesOf(pid: number): string[] {
  return readdirSync(`/proc/${pid}/fd`).flatMap((fd) => {
    try {
      return [readlinkSync(`/proc/${pid}/fd/${fd}`)];
    } catch {
      // Closed since it was listed.
      return [];
    }
  });
}
