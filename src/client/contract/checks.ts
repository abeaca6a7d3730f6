/** Checks the arguments of untyped callers, and of those who expect another store's client. All throw TypeError. */

/** Options of Upstash, Redis, Workers KV and Deno KV, and what does the same here. */
type Foreign = readonly (readonly [name: RegExp, instead: string])[];

const EXPIRY: Foreign = [
  [/^(ex|px|expirationttl|expirein)$/i, "ttl, in seconds"],
  [/^[ep]xat$/i, "expires, in Unix seconds"],
  [/^expiration$/i, "expires, in Unix seconds, or ttl"],
  [/^keepttl$/i, "update or updateJson, which keep the expiry, or pass the expires that was read"],
];
const CONDITION: Foreign = [
  [/^nx$/i, 'ifNoneMatch: "*"'],
  [/^xx$/i, 'ifMatch: "*"'],
  [/^ifeq$/i, "ifMatch with an ETag"],
  [/^condition$/i, "ifNoneMatch or ifMatch"],
];
const FILTER: Foreign = [[/^(match|pattern)$/i, "prefix, or start and end"]];

export function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

export function cannotUse(what: string): TypeError {
  return new TypeError(`Cannot use ${what}`);
}

/** Such as "String" or "Blob". */
export function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice(8, -1);
}

export function wrongType(name: string, value: unknown, want: string): TypeError {
  // The value itself is not shown: it may be a secret.
  return cannotUse(`a value of type ${tagOf(value)} as ${name}: want ${want}`);
}

export function checkFunction(name: string, value: unknown): void {
  if (typeof value !== "function") throw wrongType(name, value, "a function");
}

export function checkString(name: string, value: unknown): void {
  if (typeof value !== "string") throw wrongType(name, value, "a string");
}

/** Undefined passes. */
export function checkType(
  name: string,
  value: unknown,
  type: "string" | "number" | "function",
): void {
  if (value !== undefined && (typeof value !== type || Number.isNaN(value)))
    throw wrongType(name, value, `a ${type}`);
}

export function checkTimeout(timeoutMs: unknown): void {
  if (timeoutMs === undefined || timeoutMs === null) return;
  if (Number.isNaN(timeoutMs)) throw cannotUse("NaN as timeoutMs");
  if (typeof timeoutMs !== "number")
    throw wrongType("timeoutMs", timeoutMs, "a number of milliseconds");
}

export function checkCall(options: {
  readonly timeoutMs?: unknown;
  readonly signal?: unknown;
}): void {
  const { timeoutMs, signal } = options;
  checkTimeout(timeoutMs);
  if (signal && typeof (signal as AbortSignal).addEventListener !== "function")
    throw wrongType("signal", signal, "an AbortSignal");
}

/** Other unknown options only cause a warning. */
export function checkWrite(options: unknown): void {
  const given = fieldsOf(options, "{ ttl: 60 }");
  if (given["ttl"] === undefined && given["expires"] === undefined) {
    // A listed key, which programs spread into the options for its metadata, has an `expiration` too.
    const isListedKey = "name" in given && "size" in given;
    refuse(isListedKey ? { ...given, expiration: undefined } : given, EXPIRY);
  }
  if (!(given["ifMatch"] || given["ifNoneMatch"] || given["ifUnchanged"])) refuse(given, CONDITION);
}

/** An expiry means nothing to a delete. A number is the index that `forEach` passes. */
export function checkDelete(options: unknown): void {
  if (typeof options === "string")
    throw wrongType("options", options, "an object. To delete several keys, use batch");
}

export function checkList(options: unknown): void {
  const given = fieldsOf(options, '{ prefix: "cache:" }');
  for (const name of ["prefix", "start", "end"])
    if (typeof given[name] === "object") checkString(name, given[name]);
  if (given["prefix"] === undefined) refuse(given, FILTER, "*");
}

export function fieldsOf(options: unknown, example: string): Readonly<Record<string, unknown>> {
  if (!isObject(options) || Array.isArray(options))
    throw wrongType("options", options, `an object such as ${example}`);
  return options as Record<string, unknown>;
}

/** `harmless`: a value that asks for nothing. */
function refuse(given: object, foreign: Foreign, harmless?: string): void {
  for (const [name, value] of Object.entries(given)) {
    const instead = foreign.find(([pattern]) => pattern.test(name))?.[1];
    if (instead && value && value !== harmless)
      throw new TypeError(`Gyre has no option ${name}: use ${instead}`);
  }
}

/** `named` is the namespace that one operation of a transaction or a batch names, if any. */
export function checkNamespace(named: unknown, namespace: string): void {
  if ((named ?? namespace) !== namespace)
    throw cannotUse(
      `the namespace ${JSON.stringify(named)} for one operation: all of them act on ${JSON.stringify(namespace)}`,
    );
}
