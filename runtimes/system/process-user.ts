import process from "node:process";

/** A suffix for an error about permissions. In a container or a service, the operator may not know the user. */
export function userSuffix(): string {
  try {
    const uid = process.geteuid?.();
    return uid === undefined ? "" : ` (this process runs as uid ${uid})`;
  } catch {
    // Deno may lack the permission to ask.
    return "";
  }
}
