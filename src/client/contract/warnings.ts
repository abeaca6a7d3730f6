/** Warnings about options that have no effect. They do not throw, because such programs ran before (decision 68). */
import { isObject } from "./checks.ts";

/**
 * Every option of T, so that the compiler refuses a table with a missing or a stale name. False marks an option that
 * is not for users, and so is never suggested.
 */
export type Known<T = Record<string, unknown>> = {
  readonly [Name in T extends unknown ? keyof T : never]: boolean;
};

/** Bounds the memory, in case a program passes its data as options. Further warnings are dropped. */
const WARNINGS_MAX = 100;
/** A misspelled name differs from the right one in one place, of at most this many letters. */
const SLIP_LETTERS_MAX = 2;

/** What other libraries call an option, and its name here. The first one that the call has is suggested. */
const SYNONYMS: readonly (readonly [foreign: RegExp, name: string])[] = [
  [/^cachettl/, "stale"],
  [/^(expiration|expiresat|[ep]xat)$/, "expires"],
  [/^(expires|expiresat|[ep]xat)$/, "expiration"],
  [/ttl|^[ep]x$|^expir|maxage|lifetime/, "ttl"],
  [/^(limit|count|max|take|total|maxitems)$/, "maxKeys"],
  [/^(batchsize|count|maxkeys)$/, "pageSize"],
  [/^(etag|version|cas)/, "ifMatch"],
  [/^((base)?ur[li]|host|server)s?$/, "endpoints"],
];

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

/**
 * Inherited properties and the getters of a class count. Its methods do not, and neither does an undefined value. No
 * getter is called, because it might throw.
 */
function unknownNames(options: unknown, known: Known): string[] {
  if (!isObject(options) || options === Object.prototype) return [];
  const own = Object.getOwnPropertyNames(options).filter((name) => {
    // The Object.prototype of another realm has `__proto__`, which is a getter.
    if (Object.hasOwn(known, name) || name === "__proto__") return false;
    const property = Object.getOwnPropertyDescriptor(options, name);
    return property?.get || (property?.enumerable && property.value !== undefined);
  });
  return own.concat(unknownNames(Object.getPrototypeOf(options), known));
}

function adviceFor(unknown: string, known: Known): string {
  const names = Object.keys(known).filter((name) => known[name]);
  const given = unknown.toLowerCase().replace(/[-_]/g, "");
  const meant =
    names.find((name) => name.toLowerCase() === given) ??
    SYNONYMS.find(([foreign, name]) => known[name] && foreign.test(given))?.[1] ??
    names.find((name) => resembles(given, name.toLowerCase()));
  if (!meant) return names[0] ? `Its options are ${names.join(", ")}` : "It has no options";
  // Other libraries count in milliseconds.
  return `Did you mean ${meant}${/ttl|^(expires|expiration|stale)$/i.test(meant) ? " (in seconds)" : ""}?`;
}

/** Whether one name is part of the other, or a slip of the keyboard. Very short names resemble too many. */
function resembles(one: string, other: string): boolean {
  const shortest = Math.min(one.length, other.length);
  if (shortest < 3) return false;
  if (one.includes(other) || other.includes(one)) return true;
  let head = 0;
  while (one[head] === other[head]) head++;
  let tail = 0;
  while (one.at(-1 - tail) === other.at(-1 - tail)) tail++;
  return shortest > 3 && Math.max(one.length, other.length) - head - tail <= SLIP_LETTERS_MAX;
}
