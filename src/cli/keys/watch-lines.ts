/** Renders each event of a watch as exactly one line, whatever its key and value hold. */
import type { WatchEvent, WatchPut } from "../../client/client.ts";
import { humanBytes, terminalName, textOrUndefined } from "../../program/text/output.ts";
import { contentField } from "./get.ts";

/** Tab-separated: the type, the key and the value. */
export function textLine(event: WatchEvent, withValues: boolean): string {
  const fields: string[] = [event.type];
  if ("key" in event) fields.push(quotedIfNeeded(event.key));
  if (event.type === "put" && withValues) fields.push(valueText(event));
  return `${fields.join("\t")}\n`;
}

export function jsonLine(event: WatchEvent): string {
  return `${safeJson({ type: event.type, ...jsonFields(event) })}\n`;
}

function jsonFields(event: WatchEvent): object {
  if (event.type === "sync") return { id: event.id, timeMs: Math.floor(event.timeMs) };
  if (event.type !== "put") return event;
  const { value, ...head } = event;
  return { ...head, ...(value && contentField(value)) };
}

export function valueText({ value, size }: Pick<WatchPut, "value" | "size">): string {
  if (value === undefined) return `(too large, ${humanBytes(size)})`;
  const text = textOrUndefined(value.bytes);
  return text === undefined ? `(binary, ${humanBytes(size)})` : quotedIfNeeded(text);
}

/** Also quotes text that would pass for a quoted string or for a placeholder. */
export function quotedIfNeeded(text: string): string {
  return /^["(]|\p{Cc}/u.test(text) ? safeJson(text) : text;
}

/** JSON.stringify leaves DEL and the C1 controls as they are, and terminals act on them. */
export function safeJson(value: unknown): string {
  return terminalName(JSON.stringify(value));
}
