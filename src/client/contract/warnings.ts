/** Warnings on the console, for what must not throw. */

/** Bounds the memory, in case a program passes its data as options. Further warnings are dropped. */
const WARNINGS_MAX = 100;

/** The lines that this process or isolate has printed. */
export const warned = new Set<string>();

export function warnOnce(message: string): void {
  const line = `gyre: ${message}`;
  if (warned.has(line) || warned.size === WARNINGS_MAX) return;
  warned.add(line);
  // biome-ignore lint/suspicious/noConsole: every runtime has a console, and the client has no logger.
  console.warn(line);
}
