import process from "node:process";

/** Undefined on Windows, and if Deno lacks the permission to ask. */
export function effectiveUserId(): number | undefined {
  try {
    return process.geteuid?.();
  } catch {
    return undefined;
  }
}

/** A suffix for an error about permissions. In a container or a service, the operator may not know the user. */
export function userSuffix(): string {
  const uid = effectiveUserId();
  return uid === undefined ? "" : ` (this process runs as uid ${uid})`;
}
