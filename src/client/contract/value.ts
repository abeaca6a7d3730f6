import type { SchemaOption } from "./schema.ts";
import type { Bytes } from "./wire.ts";

/** Strings are stored as UTF-8. */
export type PutValue = string | Uint8Array | ArrayBuffer;

export interface Readable {
  /** Decodes the value as UTF-8. A leading U+FEFF stays. */
  text(): string;
  /** Skips a byte order mark. Only a synchronous `schema` checks the type. @throws SyntaxError if it is not JSON. */
  json<T = unknown>(options?: SchemaOption<unknown, T>): T;
}

/** One live value. */
export interface GyreValue extends Readable {
  readonly bytes: Bytes;
  readonly contentType: string;
  /** Undefined if there is none. */
  readonly metadata: unknown;
  /** Unix seconds; null for never. */
  readonly expires: number | null;
}
