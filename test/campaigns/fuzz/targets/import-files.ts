/** The readers of the files that `gyre import` takes. */
import assert from "node:assert/strict";
import { isUtf8 } from "node:buffer";
import {
  type BulkItem,
  type ParsedItem,
  parseItem,
} from "../../../../src/import/formats/bulk-item.ts";
import { readItems } from "../../../../src/import/formats/bulk-read.ts";
import { BulkSyntaxError, readUtf8 } from "../../../../src/import/formats/bulk-source.ts";
import { readCsv } from "../../../../src/import/sources/csv.ts";
import { readJsonMap } from "../../../../src/import/sources/json-map.ts";
import type { SeededRandom } from "../../../simulation/seeded-random.ts";
import { chunksOf, JSON_WORDS } from "../mutate.ts";
import { assertDeliberate, attempt, type Bytes, REFUSED, type Target } from "../target.ts";

function streamOf(input: Bytes, random: SeededRandom): AsyncGenerator<Uint8Array, void, void> {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield* chunksOf(input, random);
  }
  return readUtf8(chunks());
}

/** Null if the import would report an error. */
async function itemsOf(source: AsyncIterable<ParsedItem>): Promise<BulkItem[] | null> {
  let items: BulkItem[] | null = [];
  try {
    for await (const parsed of source) {
      if (parsed.status === "item") items?.push(parsed.item);
      else {
        assertDeliberate(parsed.fault.reason);
        items = null;
      }
    }
    return items;
  } catch (error) {
    if (error instanceof BulkSyntaxError) return null;
    throw error;
  }
}

function textOf({ value }: BulkItem): string {
  return Buffer.from(value, "base64").toString();
}

const PLAIN_HEADER = "key,value\n";
/** Matches each row of two cells, by RFC 4180. */
const ROW = /("(?:[^"]|"")*"|[^",\r\n]*),("(?:[^"]|"")*"|[^",\r\n]*)(?:[\r\n]+|$)/gy;

export const csv: Target = {
  samples: [
    Buffer.from(`${PLAIN_HEADER}a b,"1,""2""\r\n3"\né🌀,\n`),
    Buffer.from('\ufeffsep=;\r\nKey;Value;Metadata\r\n;;\r\na;b;"{""n"":1.0}"\r\n'),
    Buffer.from(' "key" , value \na, "1, 2"\nb,  3\n'),
    Buffer.from("key|value_b64|expiration|expiration_ttl\na|AP8=|2030-01-01T00:00Z|60"),
    Buffer.from("\ufeffkey\tvalue\r\na\té\r\n"),
  ],
  words: [...',;|"', '""', "key", "value", "base64", "expiration", "content_type"],
  check: async (input, random) => {
    const options = random.chance(0.2) ? { keyColumn: "key" } : {};
    const items = await itemsOf(readCsv(streamOf(input, random), options));
    if (items === null) return false;
    const [before, body = "", ...more] = input.toString().split(/key,value[\r\n]?/);
    const rows = [...body.matchAll(ROW)];
    const isPlain = before === "" && more.length === 0 && input.includes(PLAIN_HEADER);
    if (!isPlain || rows.map(([row]) => row).join("") !== body) return true;
    const unquoted = (cell: string) => cell.replace(/^"|"$/g, "").replaceAll('""', '"');
    assert.deepEqual(
      items.map((item) => [item.key, textOf(item)]),
      rows.map((row) => row.slice(1).map(unquoted)).filter((row) => /[^ \t]/.test(row.join(""))),
    );
    return true;
  },
};

export const jsonMap: Target = {
  samples: ['{"a\\":":"é🌀,}","b":1.0}', '\ufeff{\r\n "k": {"n": [1, "] \\\\"]}\r\n}\r\n'].map(
    (text) => Buffer.from(text),
  ),
  words: JSON_WORDS,
  check: async (input, random) => {
    const items = await itemsOf(readJsonMap(streamOf(input, random)));
    if (items === null) return false;
    assert(isUtf8(input), "accepted malformed UTF-8");
    const read = items.map((item) => [
      item.key,
      item.contentType === undefined ? textOf(item) : JSON.parse(textOf(item)),
    ]);
    // The reader tolerates a byte order mark and a trailing comma.
    const strict = input.toString().replace(/^\ufeff|,(?=\s*\}\s*$)/g, "");
    assert.deepEqual(Object.fromEntries(read), JSON.parse(strict));
    return true;
  },
};

export const jsonItems: Target = {
  samples: [
    '[{"key":"a\\"}","value":"é, and [brackets] in {a text}"},\n{"key":"b","value":"AP8=","base64":true}]',
    '{"key":"a","value_b64":"AP8=","metadata":[1.0]}\r\n{"key":"users/7/profile","value":"some text","expiration":1900000000}',
  ].map((text) => Buffer.from(text)),
  words: [...JSON_WORDS, "expiration_ttl", "content_type"],
  check: async (input, random) => {
    async function* parsed(): AsyncGenerator<ParsedItem> {
      for await (const raw of readItems(streamOf(input, random), null, () => undefined))
        yield parseItem(raw);
    }
    const items = await itemsOf(parsed());
    if (items === null) return false;
    const whole = attempt(SyntaxError, () => [JSON.parse(input.toString())].flat());
    const keysOf = (list: readonly { key: string }[]) => list.map(({ key }) => key);
    if (whole !== REFUSED) assert.deepEqual(keysOf(items), keysOf(whole));
    return true;
  },
};
