/** Writes a caller's JSON. JSON.stringify alone stores `{}` or null for whatever it cannot represent. */
import { cannotUse, isObject, tagOf } from "./checks.ts";

/** A part whose content would be lost. */
interface Loss {
  readonly what: string;
  /** The fields and indexes that lead to it. */
  readonly path: (string | number)[];
}

const PROMISE = "a promise";

/**
 * As in all JSON, a field that is undefined or a function is left out, and undefined in an array becomes null.
 * `name` says what the value is, such as "metadata".
 * @throws TypeError for any other part whose content would be lost, and for a cycle.
 */
export function toJson(name: string, value: unknown): string {
  // First, because it finds a cycle.
  const text = JSON.stringify(value);
  const loss = value === undefined ? lossOf("undefined") : findLoss(value, "");
  if (loss === undefined) return text;
  const { what, path } = loss;
  const place = path.length > 0 ? `at ${path.join(".")} in` : "as";
  const advice = what === PROMISE ? "await it" : "JSON cannot hold it, so convert it first";
  throw cannotUse(`${what} ${place} ${name}: ${advice}`);
}

function lossOf(what: string): Loss {
  return { what, path: [] };
}

/** `name` is the field or index of `value`, which `toJSON` gets. */
function findLoss(value: unknown, name: string | number): Loss | undefined {
  if (typeof value === "number") return Number.isFinite(value) ? undefined : lossOf(String(value));
  if (typeof value === "function" || typeof value === "symbol") return lossOf(`a ${typeof value}`);
  if (!isObject(value)) return undefined;
  const { then, toJSON } = value as { readonly then?: unknown; readonly toJSON?: unknown };
  if (typeof then === "function") return lossOf(PROMISE);
  if (typeof toJSON !== "function") return findLossInside(value);
  if (tagOf(value) === "Date")
    return Number.isNaN(Number(value)) ? lossOf("an invalid Date") : undefined;
  const json: unknown = toJSON.call(value, String(name));
  // JSON.stringify does not call the `toJSON` of the result, which is often a copy or the object itself.
  return isObject(json) ? findLossInside(json) : findLoss(json, name);
}

function findLossInside(value: object): Loss | undefined {
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) {
      const loss = findLoss(value[i], i);
      if (loss) return { ...loss, path: [i, ...loss.path] };
    }
    return undefined;
  }
  if (hidesContent(value)) return lossOf(`a value of type ${tagOf(value)}`);
  for (const name of Object.keys(value)) {
    const part = (value as Record<string, unknown>)[name];
    const loss = typeof part === "function" ? undefined : findLoss(part, name);
    if (loss) return { ...loss, path: [name, ...loss.path] };
  }
  return undefined;
}

/** A Map, a Set, a Response and their like have no fields. An Error loses its message, and a typed array its length. */
function hidesContent(value: object): boolean {
  // Most objects are plain, and `tagOf` is slow.
  if (Object.getPrototypeOf(value) === Object.prototype) return false;
  const tag = tagOf(value);
  if (tag === "Error" || ArrayBuffer.isView(value)) return true;
  return tag !== "Object" && Object.keys(value).length === 0;
}
