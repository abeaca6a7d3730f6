import { constants } from "node:os";
import { DiskFaultError } from "../../src/env/files.ts";

/** How a failed device, a lost network volume and a FUSE file system without its server respond. */
const CODES = ["EIO", "ENXIO", "ENODEV", "ENOTCONN", "ESTALE", "ETIMEDOUT", "EROFS"] as const;

/** Turns such an error of a file operation into a DiskFaultError, and returns any other error unchanged. */
export function nameDiskFault(cause: unknown): unknown {
  if (!(cause instanceof Error) || cause instanceof DiskFaultError) return cause;
  const { code, message } = cause as NodeJS.ErrnoException;
  // Deno leaves some errors without a code.
  const isFault = CODES.some(
    (name) => code === name || message.includes(`(os error ${constants.errno[name]})`),
  );
  return isFault ? new DiskFaultError(message, { cause }) : cause;
}
