/** Files as Windows, PowerShell and compression tools write them. */
import { describe, expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import { readUtf8 } from "../../../../src/import/formats/bulk-source.ts";
import { streamOf } from "../../../support/cli-platform.ts";

const TEXT = '{"key":"a","value":"é 😀"}\n'.repeat(50);
const MARK = "\ufeff";

async function read(bytes: Uint8Array, chunkBytes: number, encoding?: string): Promise<string> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of readUtf8(streamOf(bytes, chunkBytes), encoding))
    chunks.push(chunk.slice());
  return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(Buffer.concat(chunks));
}

const utf16 = (text: string): Buffer => Buffer.from(text, "utf16le");

describe("the bytes of an import", () => {
  test.each<[string, Uint8Array, string]>([
    ["UTF-8", Buffer.from(TEXT), "utf-8"],
    ["UTF-8 with a mark", Buffer.from(MARK + TEXT), "utf-8"],
    ["UTF-16", utf16(TEXT), "utf-16le"],
    ["UTF-16 with a mark", utf16(MARK + TEXT), "utf-16le"],
    ["UTF-16, the high byte first", utf16(TEXT).swap16(), "utf-16be"],
    ["UTF-16, the high byte first, with a mark", utf16(MARK + TEXT).swap16(), "utf-16be"],
    ["gzip", gzipSync(TEXT), "utf-8"],
    ["UTF-16 in gzip", gzipSync(utf16(MARK + TEXT)), "utf-16le"],
  ])("%s is read, however it is cut", async (_, bytes, encoding) => {
    for (const chunkBytes of [1, 3, 4096])
      expect(await read(bytes, chunkBytes, encoding)).toBe(TEXT);
  });

  test("empty input stays empty", async () => {
    expect([await read(new Uint8Array(0), 1), await read(Buffer.from(MARK), 1)]).toEqual(["", ""]);
  });

  test.each<[string, Uint8Array, string]>([
    ["zstd", new Uint8Array([0x28, 0xb5, 0x2f, 0xfd, 0]), "zstd -dc FILE | gyre import -"],
    ["ZIP", Buffer.from("PK\u0003\u0004..."), "it is a ZIP archive"],
    ["truncated gzip", gzipSync(TEXT).subarray(0, 60), "gzip -dc FILE"],
  ])("%s is rejected with advice", async (_, bytes, reason) => {
    expect(await read(bytes, 5).catch(String)).toContain(reason);
  });

  test.each<[string, Uint8Array]>([
    ["half a character at the end of UTF-16", utf16(`${TEXT}\ud83d`)],
    ["UTF-8 after UTF-16", Buffer.concat([utf16("{}"), Buffer.from("x")])],
  ])("%s is rejected", async (_, bytes) => {
    expect(await read(bytes, 5, "utf-16le").catch(String)).toContain("not valid utf-16le");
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
