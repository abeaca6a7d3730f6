import { isObject } from "../checks.ts";
import type { GyreValue } from "../types.ts";
import type { Bytes } from "../wire.ts";

/** A value that all readers of a mirror share. It decodes once, and no reader can change it for the others. */
export class MirroredValue implements GyreValue {
  declare readonly contentType: string;
  declare readonly metadata: unknown;
  declare readonly expires: number | null;
  readonly #value: GyreValue;
  #text: string | undefined;
  #json: unknown;

  constructor(value: GyreValue) {
    this.contentType = value.contentType;
    this.metadata = deepFreeze(value.metadata);
    this.expires = value.expires;
    this.#value = value;
    Object.freeze(this);
  }

  /** A copy, because a typed array cannot be frozen. */
  get bytes(): Bytes {
    return this.#value.bytes.slice();
  }

  text(): string {
    this.#text ??= this.#value.text();
    return this.#text;
  }

  json<T>(): T {
    if (this.#json === undefined) this.#json = deepFreeze(this.#value.json());
    return this.#json as T;
  }
}

/** Not recursive: JSON may nest deeper than the stack allows. */
function deepFreeze(root: unknown): unknown {
  const all = [root];
  for (const each of all) {
    if (!isObject(each)) continue;
    for (const child of Object.values(Object.freeze(each))) all.push(child);
  }
  return root;
}
