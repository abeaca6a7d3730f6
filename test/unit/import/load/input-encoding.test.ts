import { expect, test } from "bun:test";
import { createFakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, ORIGIN } from "../../../support/http-world.ts";

const MARK = "\ufeff";
/** The name of a file, its text with one key and value, and the flags that it needs. */
const files = (key: string, value: string): [string, string, string[]][] => [
  ["in.ndjson", `${JSON.stringify({ key, value })}\r\n`, []],
  ["in.json", JSON.stringify([{ key, value }], null, 2), []],
  ["map.json", JSON.stringify({ [key]: value }), ["--format", "json-map"]],
  ["in.tsv", `key\tvalue\r\n${key}\t${value}\r\n`, []],
];

async function start() {
  const world = await createHttpWorld();
  return async (file: string, content: Uint8Array, ...args: string[]) => {
    const platform = createFakePlatform();
    platform.servers.set(ORIGIN, serverOf(world));
    platform.stored.set(file, new Uint8Array(content));
    const code = await platform.run(...args, "--url", ORIGIN);
    return { code, out: platform.outText(), errors: platform.errText() };
  };
}

/** Imports into an empty store, and exports it. */
async function roundTrip(file: string, content: Uint8Array, ...flags: string[]) {
  const run = await start();
  const { code, errors } = await run(file, content, "import", file, ...flags);
  const { out } = await run(file, content, "export");
  return { code, errors, out, item: out === "" ? null : JSON.parse(out) };
}

test.each(files(`${MARK}k`, `${MARK}é\ufffd`))(
  "%s loses its byte order mark, but its keys and values keep every character",
  async (file, text, flags) => {
    const item = { key: `${MARK}k`, value: `${MARK}é\ufffd` };
    const first = await roundTrip(file, Buffer.from(MARK + text), ...flags);
    expect(first).toMatchObject({ code: 0, item });
    expect(await roundTrip("again", Buffer.from(first.out))).toMatchObject({ code: 0, item });
  },
);

test.each(files("k", "café"))(
  "%s in another encoding needs --encoding",
  async (file, text, flags) => {
    const wide = () => Buffer.from(MARK + text, "utf16le");
    for (const [encoding, bytes] of [
      ["utf-16le", wide()],
      ["UTF-16BE", wide().swap16()],
      ["windows-1252", Buffer.from(text, "latin1")],
    ] as const) {
      const refused = await roundTrip(file, bytes, ...flags);
      expect(refused).toMatchObject({ code: 1, item: null });
      expect(refused.errors).toContain("--encoding");
      expect(refused.errors).toContain(file);
      expect(await roundTrip(file, bytes, ...flags, "--encoding", encoding)).toMatchObject({
        code: 0,
        item: { key: "k", value: "café" },
      });
    }
  },
);

test.each([
  ["in.json", "utf-99", "want a name such as utf-8"],
  ["redis://127.0.0.1:1", "utf-8", "it is for files"],
])("%s with --encoding %s is refused", async (file, encoding, reason) => {
  const { code, errors } = await roundTrip(file, Buffer.from("[]"), "--encoding", encoding);
  expect([code, errors]).toEqual([2, expect.stringContaining(reason)]);
});
