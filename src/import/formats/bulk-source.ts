/** Converts the input of an import to UTF-8. Handles gzip, and the encoding that `--encoding` names. */
import { concatBytes } from "../../core/base/bytes.ts";

/** The file, or the rest of it, cannot be read. */
export class BulkSyntaxError extends Error {
  override readonly name = "BulkSyntaxError";
}

/** For errors that another encoding may have caused. */
export const ENCODING_HINT =
  "If the file is not UTF-8, name its encoding, as in --encoding utf-16le (PowerShell, Excel's Unicode text) or --encoding windows-1252";

const BYTE_ORDER_MARK = [0xef, 0xbb, 0xbf];
const GZIP = [0x1f, 0x8b];
/** Unsupported archive formats: description, magic bytes, and the command that unpacks them. */
const PACKED: readonly (readonly [string, readonly number[], string])[] = [
  ["compressed with zstd", [0x28, 0xb5, 0x2f, 0xfd], "zstd -dc"],
  ["compressed with xz", [0xfd, 0x37, 0x7a, 0x58], "xz -dc"],
  ["compressed with bzip2", [0x42, 0x5a, 0x68], "bzip2 -dc"],
  ["a ZIP archive", [0x50, 0x4b, 0x03, 0x04], "unzip -p"],
];
/** Enough to detect the format. */
const HEAD_BYTES = 4;

/**
 * Strips the byte order mark. UTF-8 is not validated here, so that an invalid byte fails only its item.
 * REQUIRES: `encoding` is the name that a TextDecoder reports. @throws BulkSyntaxError
 */
export async function* readUtf8(
  stream: AsyncIterable<Uint8Array>,
  encoding = "utf-8",
): AsyncGenerator<Uint8Array, void, void> {
  const iterator = stream[Symbol.asyncIterator]();
  let head: Uint8Array = new Uint8Array(0);
  while (head.length < HEAD_BYTES) {
    const { done, value } = await iterator.next();
    if (done === true) break;
    head = concatBytes(head, value);
  }
  const whole = startingWith(head, iterator);
  for (const [name, mark, unpack] of PACKED) {
    if (beginsWith(head, mark))
      throw new BulkSyntaxError(
        `Cannot read the file: it is ${name}. Unpack it: ${unpack} FILE | gyre import -`,
      );
  }
  if (beginsWith(head, GZIP)) yield* readUtf8(unzipped(whole), encoding);
  else yield* encoding === "utf-8" ? whole : reencoded(whole, encoding);
}

async function* reencoded(
  stream: AsyncIterable<Uint8Array>,
  encoding: string,
): AsyncGenerator<Uint8Array, void, void> {
  const decoder = new TextDecoder(encoding, { fatal: true });
  const encoder = new TextEncoder();
  try {
    for await (const chunk of stream) yield encoder.encode(decoder.decode(chunk, { stream: true }));
    yield encoder.encode(decoder.decode());
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    throw new BulkSyntaxError(
      `Cannot read the rest of the file: it is not valid ${encoding}. Check --encoding`,
      { cause: error },
    );
  }
}

async function* unzipped(
  stream: AsyncGenerator<Uint8Array, void, void>,
): AsyncGenerator<Uint8Array, void, void> {
  let failure: unknown;
  const packed = new ReadableStream<Uint8Array<ArrayBuffer>>({
    pull: async (controller) => {
      try {
        const { done, value } = await stream.next();
        if (done === true) controller.close();
        // Copy, because the reader may reuse its buffer.
        else controller.enqueue(value.slice());
      } catch (error) {
        failure = error;
        controller.error(error);
      }
    },
    cancel: async () => void (await stream.return()),
  });
  const reader = packed.pipeThrough(new DecompressionStream("gzip")).getReader();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      yield value;
    }
  } catch (error) {
    if (failure !== undefined) throw failure;
    throw new BulkSyntaxError(
      "Cannot unpack the rest of the file: its gzip data is damaged, truncated or in several parts. Try gzip -dc FILE | gyre import -",
      { cause: error },
    );
  } finally {
    await reader.cancel().catch(() => undefined);
  }
}

/** Yields `head` without its UTF-8 byte order mark, then `rest`. */
async function* startingWith(
  head: Uint8Array,
  rest: AsyncIterator<Uint8Array>,
): AsyncGenerator<Uint8Array, void, void> {
  try {
    yield beginsWith(head, BYTE_ORDER_MARK) ? head.subarray(BYTE_ORDER_MARK.length) : head;
    for (;;) {
      const { done, value } = await rest.next();
      if (done === true) return;
      yield value;
    }
  } finally {
    await rest.return?.();
  }
}

function beginsWith(bytes: Uint8Array, mark: readonly number[]): boolean {
  return mark.every((byte, i) => bytes[i] === byte);
}
