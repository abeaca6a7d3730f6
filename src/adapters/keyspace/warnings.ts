/** For what a program should know, but has no error channel, or must not make it throw. */
import { warnOnce as warnOnceFrom } from "../../client/contract/warnings.ts";

/** Prints each message once per process. */
export function warnOnce(entryPoint: string, message: string): void {
  warnOnceFrom(message, entryPoint);
}

export function logError(entryPoint: string, what: string, error: unknown): void {
  // biome-ignore lint/suspicious/noConsole: the only channel that all runtimes and hosts have.
  console.error(`${entryPoint}: ${what}:`, error);
}
