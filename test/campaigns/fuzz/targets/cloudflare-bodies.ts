/** The streaming parsers behind Cloudflare's routes. */
import assert from "node:assert/strict";
import { utf8Decode } from "../../../../src/core/base/bytes.ts";
import { KeysParser, PairsParser } from "../../../../src/http/cloudflare/bulk-bodies.ts";
import { JsonCheck } from "../../../../src/http/cloudflare/json-check.ts";
import { decodeLongText } from "../../../../src/http/cloudflare/long-text.ts";
import { MultipartParser } from "../../../../src/http/cloudflare/multipart.ts";
import { HttpProblem, problemOf } from "../../../../src/http/message/problem.ts";
import { Refusal } from "../../../../src/service/refusal.ts";
import type { SeededRandom } from "../../../simulation/seeded-random.ts";
import { START_MS } from "../../../support/http-world.ts";
import { send } from "../app.ts";
import { chunksOf, JSON_WORDS, mutateValue } from "../mutate.ts";
import { attempt, type Bytes, REFUSED, type Target } from "../target.ts";
import { NAMESPACES } from "./cloudflare-requests.ts";

/** The share of parsed bodies that also go through the app. */
const SENT = 0.1;

/** Only errors that the app turns into a 4xx count as refusals. */
function feed<T>(
  parser: { push(chunk: Uint8Array): void; end(): T },
  input: Bytes,
  random: SeededRandom,
): T | typeof REFUSED {
  try {
    for (const chunk of chunksOf(input, random)) parser.push(chunk);
    return parser.end();
  } catch (error) {
    const isKnown = error instanceof HttpProblem || error instanceof Refusal;
    if (isKnown && problemOf(error).status < 500) return REFUSED;
    throw error;
  }
}

const VALUE_PART = '--b1\r\nContent-Disposition: form-data; name="value"';
const METADATA_PART = '--b1\r\ncontent-disposition: form-data; name=metadata\r\n\r\n{"a":1}\r\n';
const PUT_FORM = {
  method: "PUT",
  target: `${NAMESPACES}/default/values/k`,
  headers: { "content-type": "multipart/form-data; boundary=b1" },
};

export const multipart: Target = {
  samples: [
    `${VALUE_PART}\r\n\r\nnearly \r\n--b a boundary\r\r\n--b1--\r\n`,
    `${VALUE_PART}; filename="a\\"b"\r\nContent-Type: a/b\r\n\r\n\0é\r\n${METADATA_PART}--b1--`,
    `preamble\r\n${METADATA_PART}${VALUE_PART}\r\n\r\n\r\n--b1--\r\nepilogue`,
  ].map((text) => Buffer.from(text)),
  words: [
    ...["--", "\r\n--b1", "\r\n--b1--", "\r\n\r\n", ";", "=", "value", "metadata"],
    "\r\nContent-Transfer-Encoding: base64",
  ],
  check: async (input, random) => {
    const form = feed(new MultipartParser("b1"), input, random);
    if (form === REFUSED) return false;
    const [body = ""] = `\r\n${input.toString("latin1")}`.split("\r\n--b1--");
    const parts = body.split("\r\n--b1").slice(1);
    const contents = parts.map((part) => part.slice(part.indexOf("\r\n\r\n") + 4));
    const read = [Buffer.concat(form.value).toString("latin1")];
    if (form.metadata !== null) read.push(Buffer.from(form.metadata).toString("latin1"));
    assert.deepEqual(read.sort(), contents.sort());
    if (random.chance(SENT)) await send(PUT_FORM, input, random);
    return true;
  },
};

const BULK = { target: `${NAMESPACES}/default/bulk`, headers: {} };
const PAIR_FIELDS = ["key", "value", "base64", "expiration", "expiration_ttl", "metadata"];
const PAIRS = [
  [{ key: 'a"\\}', value: "é🌀\n", expiration_ttl: 60, metadata: { n: [1, "]"] } }],
  [
    { key: "b", value: "AP8=", base64: true, expiration: 1_800_000_000 },
    { key: "b", value: "" },
  ],
];

export const bulkPairs: Target = {
  samples: PAIRS.map((pairs) => Buffer.from(JSON.stringify(pairs))),
  words: [...JSON_WORDS, ...PAIR_FIELDS],
  mutateStructure: (random) =>
    Buffer.from(JSON.stringify(mutateValue(random.pick(PAIRS), PAIR_FIELDS, random))),
  check: async (input, random) => {
    const pairs = feed(new PairsParser(START_MS), input, random);
    if (pairs === REFUSED) return false;
    // Only the route decodes a long value.
    const isLong = pairs.some(({ value }) => !(value instanceof Uint8Array));
    if (isLong || random.chance(SENT)) await send({ ...BULK, method: "PUT" }, input, random);
    if (isLong) return true;
    const given: { key: string; value: string; base64?: boolean; metadata?: unknown }[] =
      JSON.parse(utf8Decode(input));
    assert.deepEqual(
      pairs.map((pair) => [
        pair.key,
        Buffer.from(pair.value as Bytes),
        JSON.parse(`${pair.metadata}`),
      ]),
      given.map(({ key, value, base64, metadata = null }) => [
        key,
        Buffer.from(value, base64 ? "base64" : "utf8"),
        metadata,
      ]),
    );
    return true;
  },
};

export const bulkKeys: Target = {
  samples: ['["k","a\\"\\\\","é🌀"]', '[\r\n\t"\\u00e9],", "a/b"\n] '].map((text) =>
    Buffer.from(text),
  ),
  words: JSON_WORDS,
  check: async (input, random) => {
    const keys = feed(new KeysParser(), input, random);
    if (keys === REFUSED) return false;
    assert.deepEqual(keys, JSON.parse(utf8Decode(input)));
    if (random.chance(SENT)) await send({ ...BULK, method: "DELETE" }, input, random);
    return true;
  },
};

/** The contents of a JSON string. The decoder treats short ones like long ones. */
export const longText: Target = {
  samples: [Buffer.from('a\\\\\\"é🌀\\ud83c\\udf00\\n\\\\u00e9\\u00e9 z')],
  words: [...JSON_WORDS, "\\\\", "\\udf00", "\\u"],
  check: (input, random) => {
    const read = attempt(HttpProblem, () =>
      Buffer.concat([...decodeLongText(chunksOf(input, random))]).toString(),
    );
    const text = attempt(Error, (): string => JSON.parse(`"${utf8Decode(input)}"`));
    assert.deepEqual(read, text !== REFUSED && text.isWellFormed() ? text : REFUSED);
    return read !== REFUSED;
  },
};

export const jsonCheck: Target = {
  samples: ['{"a":[0,-1.5e+3,true],"":{}}', ' [null, "\\u00e9\\n", [false]]\n', "10.0E2"].map(
    (text) => Buffer.from(text),
  ),
  words: [...JSON_WORDS, ..."-+.eE0"],
  check: (input, random) => {
    const text = input.toString();
    const cut = random.below(text.length);
    const check = new JsonCheck();
    check.push(text.slice(0, cut));
    check.push(text.slice(cut));
    assert.deepEqual(check.isValid, attempt(SyntaxError, () => JSON.parse(text)) !== REFUSED);
    return check.isValid;
  },
};
