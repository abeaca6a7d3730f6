/** Warnings about options that have no effect. They do not throw, because such programs ran before. */

/** Bounds the memory, in case a program passes its data as options. */
const WARNINGS_MAX = 100;
const warned = new Set<string>();

export function warnOnce(message: string): void {
  if (warned.has(message) || warned.size === WARNINGS_MAX) return;
  warned.add(message);
  // biome-ignore lint/suspicious/noConsole: every runtime has a console, and the client has no logger.
  console.warn(`gyre: ${message}`);
}

/** `user` names the function. Inherited options count like own ones. */
export function warnOfUnknown(user: string, options: object, known: readonly string[]): void {
  const advice = `Its options are ${known.join(", ")}`;
  if (typeof options !== "object") warnOnce(`${user} ignores a ${typeof options}. ${advice}`);
  else
    for (const name in options) {
      if (!known.includes(name) && options[name as keyof object] !== undefined)
        warnOnce(`${user} ignores the option ${name}. ${advice}`);
    }
}
