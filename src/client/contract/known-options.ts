/** Refuses an option that a call does not know. Ignoring it could drop an expiry, a condition or a filter. */
import { isObject, tagOf, wrongType } from "./checks.ts";

/**
 * Every option of T, so that the compiler refuses a table with a missing or a stale name. False marks an option that
 * is not for users, and so is never suggested.
 */
export type Known<T = Record<string, unknown>> = {
  readonly [Name in T extends unknown ? keyof T : never]: boolean;
};

/** A misspelled name differs from the right one in one place, of at most this many letters. */
const SLIP_LETTERS_MAX = 2;

/**
 * What other libraries call an option, in lower case, and its name here. The first one that the call has is suggested,
 * or the advice if the name alone would mislead.
 */
const SYNONYMS: readonly (readonly [foreign: RegExp, name: string, advice?: string])[] = [
  [/^cachettl/, "stale"],
  [/^keepttl$/, "ttl", "Use update or updateJson, which keep the expiry, or pass expires"],
  [/^(expiration|expiresat|[ep]xat)$/, "expires"],
  [/^(expires|expiresat|[ep]xat)$/, "expiration"],
  [/ttl|^[ep]x$|^expir|maxage|lifetime/, "ttl"],
  [/^(limit|count|max|take|total|maxitems)$/, "maxKeys"],
  [/^(batchsize|count|maxkeys)$/, "pageSize"],
  [
    /^nx$|if(not|absent|missing|new)/,
    "ifMatch",
    'Use ifNoneMatch: "*". A lock or a unique name also needs an atomic namespace',
  ],
  [/^xx$|ifexists/, "ifMatch", 'Use ifMatch: "*"'],
  [/^(etag|version|revision|cas|ifeq|ifunchanged)/, "ifMatch"],
  [/^condition$/, "ifMatch", "Use ifNoneMatch or ifMatch"],
  [/^delimiter$/, "prefix", "Lists have no folders: list a prefix, and split the keys yourself"],
  [/^(match|pattern|(starts|begins)with)$/, "prefix"],
  [/^((base)?ur[li]|host|server)s?$/, "endpoints"],
];

/**
 * `user` names the function. Undefined and null count as no options.
 * @throws TypeError for an unknown option, and for anything but an object in place of the options.
 */
export function refuseUnknown(user: string, options: unknown, known: Known): void {
  if (options === undefined || options === null) return;
  if (known["schema"] && "~standard" in Object(options))
    throw new TypeError(`Cannot use a schema as the options of ${user}: pass { schema }`);
  // A promise, a Map, a Date or a signal has no options that could be read.
  if (tagOf(options) !== "Object" && tagOf(options) !== "Module")
    throw wrongType(`the options of ${user}`, options, `an object. ${adviceFor("", known)}`);
  const [name] = unknownNames(options, known);
  if (name !== undefined)
    throw new TypeError(`${user} has no option ${name}. ${adviceFor(name, known)}`);
}

/**
 * Inherited properties and the getters of a class count. Its methods do not, and neither does an undefined value, which
 * asks for nothing. No getter is called, because it might throw.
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
  const exact = names.find((name) => name.toLowerCase() === given);
  const [, synonym, advice] =
    SYNONYMS.find(([foreign, name]) => !exact && known[name] && foreign.test(given)) ?? [];
  if (advice) return advice;
  const meant = exact ?? synonym ?? names.find((name) => resembles(given, name.toLowerCase()));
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
