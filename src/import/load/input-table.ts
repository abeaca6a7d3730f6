/** Recognizes a table by the name of its file, and JSON under such a name by its start. */
import { BulkSyntaxError } from "../formats/bulk-source.ts";
import { HEAD_CHARS_MAX } from "../formats/foreign-dumps.ts";

/** Includes the archives that cannot be read, so that their error says how to unpack them. */
const TABLE_NAME = /\.[ct]sv(?:\.(?:gz|zst|xz|bz2|zip))?$/i;
/** A bracket alone is not enough: a table may begin with `[id]`, and its keys with `{user}`. */
const JSON_START = /^\s*(?:\{\s*["}]|\[\s*[[\]{"])/;
/** Items may follow a stray line, such as a redirected warning. No row of valid CSV has such quotes. */
const JSON_LINE = /^[ \t]*(?:\[\s*)?\{\s*"\w+"\s*:/m;

type Chunks = AsyncGenerator<Uint8Array, void, void>;

export function hasTableName(path: string): boolean {
  return TABLE_NAME.test(path);
}

/**
 * Reads the start of a file. `blank`: it has no text, or none that can be decoded. `chunks` yields the whole file
 * again, because a named pipe cannot be opened twice.
 */
export async function peekContent(source: Chunks): Promise<{
  readonly content: "table" | "json" | "blank";
  readonly head: string;
  readonly chunks: Chunks;
}> {
  const seen: Uint8Array[] = [];
  const decoder = new TextDecoder();
  let text = "";
  let failure: BulkSyntaxError | undefined;
  try {
    while (text.length < HEAD_CHARS_MAX) {
      const { done, value } = await source.next();
      if (done === true) break;
      // Copy, because the reader may reuse its buffer.
      seen.push(new Uint8Array(value));
      text += decoder.decode(value, { stream: true });
    }
  } catch (error) {
    if (!(error instanceof BulkSyntaxError)) throw error;
    failure = error;
  }
  async function* replay(): Chunks {
    yield* seen.splice(0);
    // The import reports it after the items before it.
    if (failure !== undefined) throw failure;
    yield* source;
  }
  const head = text.slice(0, HEAD_CHARS_MAX);
  if (head.trim() === "") return { content: "blank", head, chunks: replay() };
  const isJson = JSON_START.test(head) || JSON_LINE.test(head);
  return { content: isJson ? "json" : "table", head, chunks: replay() };
}
