import { describe, expect, test } from "bun:test";
import { utf8Decode, utf8Encode } from "../../../src/core/base/bytes.ts";
import { FormatError } from "../../../src/core/base/errors.ts";
import { ByteStream } from "../../../src/env/byte-stream.ts";

/** Also delivers an empty chunk before each real one. */
function chunked(text: string, chunkBytes: number): ByteStream {
  const bytes = utf8Encode(text);
  let step = 0;
  return new ByteStream(() => {
    const at = (step >> 1) * chunkBytes;
    const length = step++ % 2 === 0 ? 0 : chunkBytes;
    return Promise.resolve(at < bytes.length ? bytes.subarray(at, at + length) : null);
  });
}

describe("ByteStream", () => {
  test("gives the same lines and bytes however the source is cut", async () => {
    for (let chunkBytes = 1; chunkBytes <= 20; chunkBytes++) {
      const stream = chunked("first\nab\ncdskip\n", chunkBytes);
      expect(utf8Decode((await stream.line(6)) as Uint8Array)).toBe("first\n");
      expect(utf8Decode(await stream.copy(5))).toBe("ab\ncd");
      await stream.skip(4);
      expect(await stream.line(1)).toEqual(utf8Encode("\n"));
      expect(await stream.line(1)).toBeNull();
    }
  });

  test("joins a line of more chunks than a call can take arguments", async () => {
    const line = `${"x".repeat(200_000)}\n`;
    expect((await chunked(line, 1).line(line.length))?.length).toBe(line.length);
  });

  test("refuses a line that is too long or unfinished, and bytes that are not there", async () => {
    for (const chunkBytes of [1, 100]) {
      const reads = [
        chunked("first\n", chunkBytes).line(5),
        chunked("first", chunkBytes).line(100),
        chunked("abc", chunkBytes).copy(4),
        chunked("abc", chunkBytes).skip(4),
      ];
      const errors = await Promise.all(reads.map((read) => read.catch((error) => error)));
      for (const error of errors) expect(error).toBeInstanceOf(FormatError);
    }
  });
});
