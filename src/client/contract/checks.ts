/** Checks the arguments of untyped callers. All throw TypeError. */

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
  // Other values are not shown: they may be secrets.
  const given = value === undefined || value === null ? value : `a value of type ${tagOf(value)}`;
  return cannotUse(`${given} as ${name}: want ${want}`);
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
  type: "string" | "number" | "boolean" | "function",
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

/**
 * A condition that is present must have a value. Otherwise `ifMatch: got.etag` would be unconditional after a miss.
 * Null is a valid context, because responses return it.
 */
export function checkWrite(options: unknown): void {
  const given = fieldsOf(options, "{ ttl: 60 }");
  for (const name of ["ifMatch", "ifNoneMatch", "context"]) {
    if (!(name in given)) continue;
    const value = given[name];
    if (value && typeof value === "string") continue;
    if (name !== "context")
      throw wrongType(name, value, 'an ETag or "*". For a missing key, use ifNoneMatch: "*"');
    if (value !== null) throw wrongType(name, value, "that of a response, or null for none");
  }
  // A node takes a bound of null in JSON for none.
  for (const name of ["min", "max"]) if (given[name] === null) checkType(name, null, "number");
  // As the text "null" or "[object Object]", one key would make different writes count as repeats.
  const { idempotencyKey } = given;
  if (typeof idempotencyKey === "object") checkString("idempotencyKey", idempotencyKey);
  checkType("contentType", given["contentType"] ?? undefined, "string");
}

/** The entries of a Headers object, a Map or an array would not be sent. */
export function checkHeaders(headers: unknown): void {
  if (headers && tagOf(headers) !== "Object")
    throw wrongType("headers", headers, "a plain object, as from Object.fromEntries(headers)");
}

export function checkList(options: unknown): void {
  const given = fieldsOf(options, '{ prefix: "cache:" }');
  for (const name of ["prefix", "start", "end"])
    if (typeof given[name] === "object") checkString(name, given[name]);
}

export function fieldsOf(options: unknown, example: string): Readonly<Record<string, unknown>> {
  if (!isObject(options) || Array.isArray(options))
    throw wrongType("options", options, `an object such as ${example}`);
  return options as Record<string, unknown>;
}

/** `named` is the namespace that one operation of a transaction or a batch names, if any. */
export function checkNamespace(named: unknown, namespace: string): void {
  if ((named ?? namespace) !== namespace)
    throw cannotUse(
      `the namespace ${JSON.stringify(named)} for one operation: all of them act on ${JSON.stringify(namespace)}`,
    );
}
