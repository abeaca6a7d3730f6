import { describe, expect, test } from "bun:test";
import { encode } from "@msgpack/msgpack";
import { type BatchForm, batchFormOf } from "../../../../src/http/batch/batch-codec.ts";
import { type CutOperation, LONG_VALUE_BYTES } from "../../../../src/http/batch/batch-cutter.ts";
import { decodeLongBase64 } from "../../../../src/http/batch/long-value.ts";
import { HttpProblem } from "../../../../src/http/message/problem.ts";
import { Refusal } from "../../../../src/service/refusal.ts";

const JSON_FORM = batchFormOf(null);
const MSGPACK_FORM = batchFormOf("application/msgpack");
const LONG = new Uint8Array(LONG_VALUE_BYTES + 100_000).map((_, i) => i * 7 + (i >> 8));
const utf8 = (text: string) => new TextEncoder().encode(text);

/** The operations of a body that arrives in chunks of the given size. */
function cut(form: BatchForm, body: Uint8Array, partBytes: number): CutOperation[] {
  const operations: CutOperation[] = [];
  const cutter = form.cutter((operation) => void operations.push(operation));
  for (let at = 0; at < body.length; at += partBytes) {
    // As from a socket, whose buffer is used again.
    cutter.push(body.slice(at, at + partBytes));
  }
  cutter.end();
  return operations;
}

/** Whether each has the long value: comparing long arrays takes the test's library seconds. */
function areLong(operations: readonly CutOperation[]): boolean[] {
  return operations.map(({ longValue }) => {
    return longValue !== null && Buffer.concat([...longValue]).equals(LONG);
  });
}

function refusal(form: BatchForm, body: Uint8Array): string {
  try {
    cut(form, body, 1_000);
    return "taken";
  } catch (error) {
    if (!(error instanceof HttpProblem)) throw error;
    return `${error.status} ${error.message}`;
  }
}

const OPS = [
  { op: "put", key: 'a"b\\', value: "MQ==", metadata: { value: "x", list: [[{}], 1.5, null] } },
  { op: "get", key: "value" },
  {},
  { value: "", key: "\u00fc\u{1f600}", op: "put" },
];

describe("a batch that comes in parts", () => {
  test("of any length is cut into the operations that a parser finds", () => {
    const texts = [JSON.stringify({ ops: OPS }), JSON.stringify({ ops: OPS }, null, "\t")];
    for (const partBytes of [1, 2, 3, 5, 64, 100_000]) {
      for (const text of texts) {
        expect(cut(JSON_FORM, utf8(text), partBytes).map(({ fields }) => fields)).toEqual(OPS);
      }
      const packed = cut(MSGPACK_FORM, encode({ ops: OPS }), partBytes);
      expect(packed.map(({ fields }) => fields)).toEqual(OPS);
    }
  });

  test("keeps a long value as bytes, and the fields around it as they are", () => {
    const base64 = Buffer.from(LONG).toString("base64");
    // As PHP and .NET write it.
    const escaped = base64.replaceAll("/", "\\/").replaceAll("+", "\\u002B");
    const metadata = { value: "short" };
    const text = `{"ops":[{"key":"a","value":"${escaped}","metadata":${JSON.stringify(metadata)}},{"value":"${base64}"},{"value":"MQ=="}]}`;
    const ops = [{ key: "a", value: LONG, metadata }, { value: LONG }, { value: utf8("1") }];
    for (const partBytes of [997, 65_536, 1_000_000]) {
      const json = cut(JSON_FORM, utf8(text), partBytes);
      expect(areLong(json)).toEqual([true, true, false]);
      expect(json[0]?.fields).toEqual({ key: "a", value: "", metadata });
      const packed = cut(MSGPACK_FORM, encode({ ops }), partBytes);
      expect(areLong(packed)).toEqual([true, true, false]);
      expect(packed[0]?.fields).toEqual({ key: "a", value: new Uint8Array(0), metadata });
    }
  });

  test("is refused for a malformed frame, or an oversized operation", () => {
    const long = "x".repeat(300_000);
    const refused: readonly [string, string][] = [
      ['{"ops":[{}', "400 Cannot read the request: the body is not JSON"],
      ['{"ops":[{}]}}', "400 Cannot read the request: the body is not JSON"],
      ['{"ops":[{}{}]}', "400 Cannot read the request: the body is not JSON"],
      ['{"ops":[{}],"ops":[]}', '400 Cannot read the request: it has "ops" twice'],
      ['{"x":[{}]}', "400 Cannot read the request: want"],
      ["[[{}]]", "400 Cannot read the request: want"],
      ['{"ops":[{},1]}', "400 Cannot read operation 1: want an object"],
      [`{"ops":[{"key":"${long}"}]}`, "413 An operation, without its value, is longer than"],
      [`{"ops":["${long}"]}`, "413 The request"],
    ];
    for (const [text, reason] of refused) expect(refusal(JSON_FORM, utf8(text))).toContain(reason);
    const packed: readonly [unknown, string][] = [
      [{ ops: [{}], x: [] }, '400 Unknown field "x"'],
      [{ ops: [{}, 1] }, "400 Cannot read operation 1: want an object"],
      [{ ops: [{ key: long }] }, "413 An operation, without its value, is longer than"],
      [[[{}]], "400 Cannot read the request: want"],
    ];
    for (const [body, reason] of packed)
      expect(refusal(MSGPACK_FORM, encode(body))).toContain(reason);
    const whole = encode({ ops: [{}] });
    expect(refusal(MSGPACK_FORM, whole.slice(0, -1))).toContain("it ends too early");
    expect(refusal(MSGPACK_FORM, Uint8Array.of(...whole, 1))).toContain("trailing bytes");
    // The first byte of a longer head used to wait for its rest, unnoticed.
    expect(refusal(MSGPACK_FORM, Uint8Array.of(...whole, 0xdc))).toContain("trailing bytes");
  });
});

test("a long value that is no base64 is found out, wherever its fault is", () => {
  const pieces = (...parts: string[]) =>
    Buffer.concat([...decodeLongBase64(parts.map(utf8))]).toString();
  expect(pieces("MTIz", "N", "DU", "2Nw", "==")).toBe("1234567");
  expect(pieces("\\u004", "dTIz\\", "/w==").length).toBeGreaterThan(0);
  for (const bad of [
    ["MQ==", "MTIzNDU2"],
    ["MTIzN"],
    ["MTIzNDU2", "!"],
    ["\\x", "MTIz"],
    ["MTIz\\"],
  ]) {
    expect(() => pieces(...bad)).toThrow(Refusal);
  }
});
