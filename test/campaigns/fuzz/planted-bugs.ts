/** Bugs that `npm run campaign -- fuzz --planted` must find: at least one per target, and one per kind of failure. */
import module from "node:module";
import type { Edit } from "../../simulation/planted/mutation.ts";
import type { TargetName } from "./targets.ts";

interface PlantedBug extends Edit {
  readonly target: TargetName;
  readonly name: string;
  /** What the finding must say. */
  readonly symptom: RegExp;
}

/** Edits the file as this thread loads it. Needs Node. */
export function plant({ file, find, replace }: Edit): void {
  module.registerHooks({
    load: (url, context, next) => {
      const loaded = next(url, context);
      if (!url.endsWith(`/${file}`)) return loaded;
      return { ...loaded, source: String(loaded.source).replace(find, () => replace) };
    },
  });
}

const DIFFERS = /deep-equal/;

export const PLANTED_BUGS: readonly PlantedBug[] = [
  {
    target: "msgpack",
    name: "a 16-bit integer loses its sign",
    file: "src/cluster/peers/wire/msgpack-reader.ts",
    find: "(this.#u16() << 16) >> 16",
    replace: "this.#u16()",
    symptom: DIFFERS,
  },
  {
    target: "peer-request",
    name: "a second Content-Length is ignored",
    file: "runtimes/peer-transport/peer-head.ts",
    find: " || fields.length > 1",
    replace: "",
    symptom: /llhttp reads no whole message/,
  },
  {
    target: "peer-response",
    name: "a connection is reused after a body without a length",
    file: "runtimes/peer-transport/peer-head.ts",
    find: "length !== null && ",
    replace: "",
    symptom: DIFFERS,
  },
  {
    target: "peer-frames",
    name: "the last byte of a MAC is not compared",
    file: "src/cluster/peers/wire/frames.ts",
    find: "i < MAC_BYTES;",
    replace: "i < MAC_BYTES - 1;",
    symptom: DIFFERS,
  },
  {
    target: "gossip",
    name: "a heartbeat makes the sequence of a report negative",
    file: "src/cluster/members/gossip-compression.ts",
    find: " && sequence >= 0",
    replace: "",
    symptom: /peers refuse/,
  },
  {
    target: "fast-path",
    name: "Transfer-Encoding is ignored",
    file: "runtimes/http-server/fast-path/plain-request.ts",
    find: 'case "transfer-encoding":',
    replace: "",
    symptom: DIFFERS,
  },
  {
    target: "batch-json",
    name: "an escape is forgotten between chunks",
    file: "src/http/batch/json-cutter.ts",
    find: "this.#isEscaped = at > chunk.length;",
    replace: "",
    symptom: /refused a valid batch/,
  },
  {
    target: "batch-json",
    name: "malformed base64 causes a 500",
    file: "src/http/batch/batch-codec.ts",
    find: "orNull(() => base64Decode(field))",
    replace: "base64Decode(field)",
    symptom: /logged an error/,
  },
  {
    target: "batch-json",
    name: "a chunk of one byte stalls the request",
    file: "src/http/body/feed-body.ts",
    find: "const isLong =",
    replace: "if (part.length === 1) await new Promise(() => {}); const isLong =",
    symptom: /never settled/,
  },
  {
    target: "batch-msgpack",
    name: "a split head loops forever",
    file: "src/http/batch/msgpack-cutter.ts",
    find: "if (head === null) break;",
    replace: "if (head === null) continue;",
    symptom: /did not finish/,
  },
  {
    target: "transaction-json",
    name: "a key may occur twice",
    file: "src/service/transactions/transaction-operations.ts",
    find: "if (first < index) {",
    replace: "if (false) {",
    symptom: /took keys that it must refuse/,
  },
  {
    target: "transaction-msgpack",
    name: "an operation without a key causes a 500",
    file: "src/service/transactions/transaction-operations.ts",
    find: "if (key === null) throw",
    replace: "if (false) throw",
    symptom: /logged an error/,
  },
  {
    target: "watch-id",
    name: "a truncated id throws",
    file: "src/replication/watch/position.ts",
    find: "return orNull(",
    replace: "return ((parse) => parse())(",
    symptom: /Cannot/,
  },
  {
    target: "watch-events",
    name: "a character is split between chunks",
    file: "src/client/watch/event-parser.ts",
    find: "{ stream: true }",
    replace: "{}",
    symptom: DIFFERS,
  },
  {
    target: "cloudflare-rest",
    name: "a final slash is ignored",
    file: "src/http/cloudflare/rest.ts",
    find: "PATH.exec(path)",
    replace: 'PATH.exec(path.replace(/[/]$/, ""))',
    symptom: /deleted the namespace/,
  },
  {
    target: "cloudflare-binding",
    name: "a malformed key causes a 500",
    file: "src/http/cloudflare/rules.ts",
    find: "orNull(() => decodeURIComponent(raw))",
    replace: "decodeURIComponent(raw)",
    symptom: /logged an error/,
  },
  {
    target: "multipart",
    name: "content is lost at the end of a chunk",
    file: "src/http/cloudflare/multipart.ts",
    find: "this.#part?.add(",
    replace: "if (isFound) this.#part?.add(",
    symptom: DIFFERS,
  },
  {
    target: "bulk-pairs",
    name: "items that are not objects are dropped",
    file: "src/http/cloudflare/bulk-bodies.ts",
    find: " && frame.length === taken",
    replace: "",
    symptom: /deep-equal|TypeError/,
  },
  {
    target: "bulk-keys",
    name: "a truncated list is accepted",
    file: "src/http/cloudflare/bulk-bodies.ts",
    find: "this.#splitter.end();",
    replace: "",
    symptom: /SyntaxError/,
  },
  {
    target: "long-text",
    name: "a surrogate pair is split between chunks",
    file: "src/http/cloudflare/long-text.ts",
    find: "isHalf ? text.slice(0, -1) : text",
    replace: "text",
    symptom: DIFFERS,
  },
  {
    target: "json-check",
    name: "a trailing comma is accepted",
    file: "src/http/cloudflare/json-check.ts",
    find: ' && state !== "value"',
    replace: "",
    symptom: DIFFERS,
  },
  {
    target: "csv",
    name: "a row with an empty value is dropped",
    file: "src/import/sources/csv-rows.ts",
    find: "if (cells.some(",
    replace: "if (cells.every(",
    symptom: DIFFERS,
  },
  {
    target: "json-map",
    name: "a truncated map is accepted",
    file: "src/import/sources/json-map.ts",
    find: "splitter.end();",
    replace: "",
    symptom: /SyntaxError/,
  },
  {
    target: "json-items",
    name: "an item is read twice",
    file: "src/core/encoding/json-splitter.ts",
    find: "at = end;",
    replace: "at = end; if (at % 2) yield { text, line: 1, index: 0 };",
    symptom: DIFFERS,
  },
  {
    target: "deno-key",
    name: "a slash in a part is not escaped",
    file: "src/import/sources/deno-key.ts",
    find: '"/": "%2F", ',
    replace: "",
    symptom: DIFFERS,
  },
  {
    target: "deno-value",
    name: "a negative integer is off by one",
    file: "src/import/sources/v8-json.ts",
    find: "-(zigzag + 1) / 2",
    replace: "-(zigzag - 1) / 2",
    symptom: DIFFERS,
  },
  {
    target: "sqlite-pages",
    name: "a run of overflow pages counts as one page",
    file: "src/storage/read-ahead/page-reader.ts",
    find: "this.#visit(first, count);",
    replace: "this.#visit(first, 1);",
    symptom: /too many pages/,
  },
];
