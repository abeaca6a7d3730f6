/** For what a program should know, but has no error channel, or must not make it throw. */
const warned = new Set<string>();

/** Prints each message once per process. */
export function warnOnce(entryPoint: string, message: string): void {
  const line = `${entryPoint}: ${message}`;
  if (warned.has(line)) return;
  warned.add(line);
  // biome-ignore lint/suspicious/noConsole: the only channel that all runtimes and hosts have.
  console.warn(line);
}

export function logError(entryPoint: string, what: string, error: unknown): void {
  // biome-ignore lint/suspicious/noConsole: as above.
  console.error(`${entryPoint}: ${what}:`, error);
}
