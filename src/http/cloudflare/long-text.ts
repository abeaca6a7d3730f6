/** Text values of a bulk write that are too long to decode in one turn of the event loop. */
import { utf8Encode } from "../../core/base/bytes.ts";
import { orNull } from "../../core/base/or-null.ts";
import type { HttpProblem } from "../message/problem.ts";
import { badBody } from "./errors.ts";

/** The longest JSON escape, such as \u00e9. */
const ESCAPE_CHARACTERS = 6;

export function malformedText(): HttpProblem {
  return badBody('Cannot read "value": want a JSON string of well-formed Unicode, or use base64');
}

/** Turns the contents of a JSON string, cut at any bytes, into UTF-8. @throws HttpProblem 400 */
export function* decodeLongText(parts: readonly Uint8Array[]): Generator<Uint8Array, void, void> {
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  let escaped = "";
  let text = "";
  for (const [index, part] of parts.entries()) {
    const stream = index < parts.length - 1;
    escaped += orMalformed(() => decoder.decode(part, { stream }));
    const whole = stream ? endOfWholeEscapes(escaped) : escaped.length;
    text += orMalformed(() => JSON.parse(`"${escaped.slice(0, whole)}"`) as string);
    escaped = escaped.slice(whole);
    // The second half of a surrogate pair may be in the next part.
    const isHalf = stream && (text.charCodeAt(text.length - 1) & 0xfc00) === 0xd800;
    const ready = isHalf ? text.slice(0, -1) : text;
    if (!ready.isWellFormed()) throw malformedText();
    text = text.slice(ready.length);
    yield utf8Encode(ready);
  }
}

/** REQUIRES: the text does not begin inside an escape. */
function endOfWholeEscapes(text: string): number {
  const last = text.lastIndexOf("\\");
  if (last === -1 || last <= text.length - ESCAPE_CHARACTERS) return text.length;
  let first = last;
  while (text[first - 1] === "\\") first--;
  return (last - first) % 2 === 0 ? last : text.length;
}

function orMalformed(decode: () => string): string {
  const text = orNull(decode);
  if (text === null) throw malformedText();
  return text;
}
