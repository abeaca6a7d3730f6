/** Files as Windows, PowerShell and compression tools write them. */
import { describe, expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import { readUtf8 } from "../../../../src/import/formats/bulk-source.ts";
import { streamOf } from "../../../support/cli-platform.ts";

const TEXT = '{"key":"a","value":"é 😀"}\n'.repeat(50);
const MARK = "\ufeff";

async function read(bytes: Uint8Array, chunkBytes: number): Promise<string> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of readUtf8(streamOf(bytes, chunkBytes))) chunks.push(chunk.slice());
  return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(Buffer.concat(chunks));
}

const utf16 = (text: string): Buffer => Buffer.from(text, "utf16le");

describe("the bytes of an import", () => {
  test.each<[string, Uint8Array]>([
    ["UTF-8", Buffer.from(TEXT)],
    ["UTF-8 with a mark", Buffer.from(MARK + TEXT)],
    ["UTF-16", utf16(TEXT)],
    ["UTF-16 with a mark", utf16(MARK + TEXT)],
    ["UTF-16, the high byte first", utf16(TEXT).swap16()],
    ["UTF-16, the high byte first, with a mark", utf16(MARK + TEXT).swap16()],
    ["gzip", gzipSync(TEXT)],
    ["UTF-16 in gzip", gzipSync(utf16(MARK + TEXT))],
  ])("%s is read, however it is cut", async (_, bytes) => {
    for (const chunkBytes of [1, 3, 4096]) expect(await read(bytes, chunkBytes)).toBe(TEXT);
  });

  test("empty input stays empty", async () => {
    expect([await read(new Uint8Array(0), 1), await read(Buffer.from(MARK), 1)]).toEqual(["", ""]);
  });

  test.each<[string, Uint8Array, string]>([
    ["zstd", new Uint8Array([0x28, 0xb5, 0x2f, 0xfd, 0]), "zstd -dc FILE | gyre import -"],
    ["ZIP", Buffer.from("PK\u0003\u0004..."), "it is a ZIP archive"],
    ["UTF-32", new Uint8Array([0x7b, 0, 0, 0]), "UTF-32"],
    ["half a character at the end of UTF-16", utf16(`${TEXT}\ud83d`), "UTF-16"],
    ["UTF-8 after UTF-16", Buffer.concat([utf16("{}"), Buffer.from("x")]), "UTF-16"],
    ["truncated gzip", gzipSync(TEXT).subarray(0, 60), "gzip -dc FILE"],
  ])("%s is rejected with advice", async (_, bytes, reason) => {
    expect(await read(bytes, 5).catch(String)).toContain(reason);
  });

  test("a read error under gzip is reported unchanged", async () => {
    let chunks = 0;
    const broken = new ReadableStream<Uint8Array>({
      pull: (controller) => {
        if (chunks++ === 0) controller.enqueue(gzipSync(TEXT).subarray(0, 40));
        else controller.error(new Error("EIO: i/o error"));
      },
    });
    const reading = (async () => {
      for await (const _ of readUtf8(broken));
    })();
    expect(await reading.catch(String)).toContain("EIO");
  });
});
