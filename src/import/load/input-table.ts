/** Recognizes a table by the name of its file, and JSON under such a name by its start. */
import { BulkSyntaxError, readUtf8 } from "../formats/bulk-source.ts";

/** Includes the archives that cannot be read, so that their error says how to unpack them. */
const TABLE_NAME = /\.[ct]sv(?:\.(?:gz|zst|xz|bz2|zip))?$/i;
/** How much text decides. */
const HEAD_CHARS = 64 * 1024;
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
export async function peekContent(
  source: Chunks,
): Promise<{ readonly content: "table" | "json" | "blank"; readonly chunks: Chunks }> {
  const seen: Uint8Array[] = [];
  async function* record(): Chunks {
    for (let next = await source.next(); next.done !== true; next = await source.next()) {
      // Copy, because the reader may reuse its buffer.
      seen.push(new Uint8Array(next.value));
      yield next.value;
    }
  }
  async function* replay(): Chunks {
    yield* seen.splice(0);
    yield* source;
  }
  const recording = record();
  const head = await readHead(recording);
  // Gzip reads ahead. This waits for its last read, and prevents another.
  await recording.return();
  if (head.trim() === "") return { content: "blank", chunks: replay() };
  const isJson = JSON_START.test(head) || JSON_LINE.test(head);
  return { content: isJson ? "json" : "table", chunks: replay() };
}

async function readHead(chunks: Chunks): Promise<string> {
  const decoder = new TextDecoder();
  let head = "";
  try {
    for await (const chunk of readUtf8(chunks)) {
      head += decoder.decode(chunk, { stream: true });
      if (head.length >= HEAD_CHARS) break;
    }
  } catch (error) {
    // The import meets the same error again, and reports it after the items before it.
    if (!(error instanceof BulkSyntaxError)) throw error;
  }
  return head.slice(0, HEAD_CHARS);
}
