/** For an error that has no other channel, such as that of a call without a callback. */
export function logError(entryPoint: string, what: string, error: unknown): void {
  // biome-ignore lint/suspicious/noConsole: the only channel that all runtimes and hosts have.
  console.error(`${entryPoint}: ${what}:`, error);
}
