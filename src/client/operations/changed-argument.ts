/** Notices a function that changes what it was given and asks for no write. Its change would be lost in silence. */
import { type Bytes, toBase64 } from "../contract/wire.ts";

/** Equal for the same JSON, or for values with the same bytes and fields. */
export function snapshotOf(given: unknown): string | undefined {
  return JSON.stringify(given, (_, part) =>
    ArrayBuffer.isView(part) ? toBase64(part as Bytes) : part,
  );
}

export function changedArgument(method: string, remedy: string): TypeError {
  return new TypeError(
    `The function of ${method} changed its argument, which writes nothing: ${remedy}`,
  );
}
