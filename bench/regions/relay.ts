/** A TCP relay on loopback that delays bytes as a long link does. It has no bandwidth limit, loss or slow start. */
import { once } from "node:events";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";

export interface RelayOptions {
  readonly port: number;
  readonly targetPort: number;
  readonly rttMs: number;
  /** The processes in the target's region. Their connections are not delayed. */
  readonly nearPids?: () => readonly (number | undefined)[];
}

/** Listens until this process exits. */
export async function startRelay(options: RelayOptions): Promise<void> {
  const { port, targetPort, rttMs, nearPids } = options;
  const listener = createServer({ noDelay: true, allowHalfOpen: true }, (caller) => {
    const acceptedMs = performance.now();
    const isNear = nearPids !== undefined && isOpenedBy(caller, nearPids());
    const delayMs = isNear ? 0 : rttMs / 2;
    const host = "127.0.0.1";
    const target = connect({ host, port: targetPort, noDelay: true, allowHalfOpen: true });
    // The TCP handshake takes a round trip before the caller can send.
    forward(caller, target, delayMs, acceptedMs + 2 * delayMs);
    forward(target, caller, delayMs, acceptedMs);
  });
  await once(listener.listen(port, "127.0.0.1").unref(), "listening");
}

/** Repeats what happens on `from` on `to`, in order and `delayMs` later. Nothing departs before `opensMs`. */
function forward(from: Socket, to: Socket, delayMs: number, opensMs: number): void {
  const inFlight: { readonly dueMs: number; readonly deliver: () => void }[] = [];
  const drain = (): void => {
    for (let next = inFlight[0]; next !== undefined; next = inFlight[0]) {
      const waitMs = next.dueMs - performance.now();
      if (waitMs > 0) {
        setTimeout(drain, waitMs);
        return;
      }
      inFlight.shift();
      next.deliver();
    }
  };
  const send = (deliver: () => void): void => {
    const dueMs = Math.max(performance.now(), opensMs) + delayMs;
    if (inFlight.push({ dueMs, deliver }) === 1) drain();
  };
  from.on("data", (chunk) => send(() => to.write(chunk)));
  from.on("end", () => send(() => to.end()));
  from.on("error", () => send(() => to.destroy()));
}

/** All callers have the same address, so this asks Linux which process holds the other end. */
function isOpenedBy(accepted: Socket, pids: readonly (number | undefined)[]): boolean {
  const hex = (port = 0): string => `0100007F:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  const table = readFileSync("/proc/net/tcp", "latin1");
  const at = table.indexOf(`${hex(accepted.remotePort)} ${hex(accepted.localPort)} 01 `);
  if (at < 0) return false;
  const inode = table.slice(at, table.indexOf("\n", at)).split(/ +/)[8];
  return pids.some((pid) => pid !== undefined && openFilesOf(pid).includes(`socket:[${inode}]`));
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
