/** `DATA/supervisor`, which holds the supervisor's lock, its members' pids and the sockets between them. */
import { randomBytes } from "node:crypto";
import { chmodSync, readdirSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { makeDirectory } from "../system/make-directory.ts";
import { SocketDirectory } from "../system/socket-directory.ts";
import { type HeldSocket, holdSocket } from "./held-socket.ts";

const LOCK_PREFIX = "supervisor-";

export interface RunDirectory {
  readonly path: string;
  release(): void;
}

/**
 * The lock is a listening socket, because the kernel closes it even after kill -9, and it is seen by everyone who sees
 * the directory, also in another container. The lock of a node would need SQLite.
 *
 * Taking over one stale socket would be a race. So each supervisor first listens under a name of its own, and only then
 * tries the others. Of two that start together, at least one finds the other, and gives up. A supervisor that is paused
 * still counts, because the kernel accepts for it.
 *
 * The directory outlasts the lock, so that a start on a full disk needs no new block.
 * @throws Error with advice for the operator.
 */
export async function lockRunDirectory(root: string): Promise<RunDirectory> {
  const path = join(root, "supervisor");
  const advice = "Choose another directory, or make it writable.";
  await attempt(`create data directory ${root}`, advice, () => makeDirectory(root));
  const own = LOCK_PREFIX + randomBytes(6).toString("hex");
  let socket: HeldSocket | null = null;
  const sockets = new SocketDirectory(path);
  const release = (): void => {
    socket?.close();
    removeIfPossible(join(path, own));
    sockets.close();
  };
  const lock = async (): Promise<boolean> => {
    makeDirectory(path);
    chmodSync(path, 0o700);
    socket = await holdSocket(sockets.pathOf(own));
    for (const name of readdirSync(path)) {
      if (!name.startsWith(LOCK_PREFIX) || name === own) continue;
      if (await isListening(sockets.pathOf(name))) return false;
      removeIfPossible(join(path, name));
    }
    return true;
  };
  try {
    const remedy = "It must be writable for this user, on a file system that can hold sockets.";
    if (await attempt(`lock data directory ${root}`, remedy, lock)) return { path, release };
    throw new Error(
      `Cannot open data directory ${root}: another process is using it. Stop that one, or choose another directory.`,
    );
  } catch (error) {
    release();
    throw error;
  }
}

/** For files that only mislead when they stay. Their disk may be the reason for the stop. */
export function removeIfPossible(path: string): void {
  try {
    rmSync(path, { force: true, recursive: true });
  } catch {
    // The next start finds them stale.
  }
}

function isListening(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path, () => {
      socket.destroy();
      resolve(true);
    });
    // Any other error, such as a full queue, proves no death.
    socket.on("error", ({ code = "" }: NodeJS.ErrnoException) =>
      resolve(!["ECONNREFUSED", "ENOENT", "ENOTSOCK"].includes(code)),
    );
  });
}

async function attempt<T>(what: string, advice: string, act: () => T | Promise<T>): Promise<T> {
  try {
    return await act();
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new Error(`Cannot ${what}: ${reason}. ${advice}`, { cause });
  }
}
