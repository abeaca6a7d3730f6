/** Warnings on the console, for what must not throw. */
import { isObject } from "./checks.ts";
import { adviceFor, type Known, unknownNames } from "./known-options.ts";

export type { Known };

/** Bounds the memory, in case a program passes its data as options. Further warnings are dropped. */
const WARNINGS_MAX = 100;

/** The lines that this process or isolate has printed. */
export const warned = new Set<string>();

/** `source` is the entry point. */
export function warnOnce(message: string, source = "gyre"): void {
  const line = `${source}: ${message}`;
  if (warned.has(line) || warned.size === WARNINGS_MAX) return;
  warned.add(line);
  // biome-ignore lint/suspicious/noConsole: every runtime has a console, and the client has no logger.
  console.warn(line);
}

/** `user` names the function, and `source` its entry point. */
export function warnOfUnknown(user: string, options: unknown, known: Known, source?: string): void {
  if (options && !isObject(options))
    warnOnce(`${user} ignores a ${typeof options}. ${adviceFor("", known)}`, source);
  for (const name of unknownNames(options, known))
    warnOnce(`${user} ignores the option ${name}. ${adviceFor(name, known)}`, source);
}
