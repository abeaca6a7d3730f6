/** Parses server-sent events (HTML Living Standard, section 9.2), as far as Gyre uses the format. */

/** The largest event holds 256 KiB in base64. A longer line does not come from Gyre. */
const LINE_CHARS_MAX = 1024 * 1024;

/** By field name: `event`, `data`, `id`. */
export type EventFields = ReadonlyMap<string, string>;

/** The result takes the next chunk and returns the events that it completes. It throws if a line is too long. */
export function createEventParser(): (chunk: Uint8Array) => EventFields[] {
  const decoder = new TextDecoder();
  let partial = "";
  let fields = new Map<string, string>();
  return (chunk) => {
    const events: EventFields[] = [];
    const lines = decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = partial + lines[0];
    partial = lines.pop() as string;
    if (partial.length > LINE_CHARS_MAX) throw new RangeError("a line of the stream is too long");
    for (const line of lines) {
      const [, name, value = ""] = /^(event|data|id): ?([^\r]*)/.exec(line) ?? [];
      if (name) fields.set(name, value);
      else if (fields.size && (!line || line === "\r")) {
        events.push(fields);
        fields = new Map();
      }
    }
    return events;
  };
}
