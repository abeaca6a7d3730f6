/** Valid import items, and the reasons given for invalid ones. */
import { describe, expect, test } from "bun:test";
import { VALUE_BYTES_MAX } from "../../../../src/core/base/limits.ts";
import {
  type BulkItem,
  type ItemFault,
  parseItem,
  type RawItem,
} from "../../../../src/import/formats/bulk-item.ts";

const raw = (text: string | Uint8Array): RawItem => ({
  text: typeof text === "string" ? new TextEncoder().encode(text) : text,
  line: 9,
  index: 3,
  isLine: true,
});

function itemOf(text: string): BulkItem {
  const parsed = parseItem(raw(text));
  if (parsed.status === "fault") throw new Error(parsed.fault.reason);
  return parsed.item;
}

function faultOf(text: string | Uint8Array): ItemFault {
  const parsed = parseItem(raw(text));
  if (parsed.status === "item") throw new Error("It was accepted");
  expect(parsed.fault.raw?.line).toBe(9);
  return parsed.fault;
}

describe("an item", () => {
  test("has text or base64, expiry, metadata and content type", () => {
    const text =
      '{"key":"k","value":"é","expiration":1893456000,"metadata":[1],"content_type":"text/plain"}';
    expect(itemOf(text)).toMatchObject({
      key: "k",
      value: "w6k=",
      expires: 1893456000,
      metadata: [1],
      contentType: "text/plain",
    });
    expect(itemOf('{"key":"k","value_b64":"AP8="}').value).toBe("AP8=");
    expect(itemOf('{"key":"k","value":""}').value).toBe("");
    expect(itemOf('{"key":"k","value":"AP8=","base64":true}').value).toBe("AP8=");
    expect(itemOf('{"key":"k","value":"AP8=","base64":false}').value).toBe("QVA4PQ==");
  });

  test.each([
    ["without padding", "-_8", "+/8="],
    ["in the URL's alphabet, padded", "-_8=", "+/8="],
    ["in lines, as the program base64 writes it", "AAAA\\nAP8=\\r\\n", "AAAAAP8="],
    ["that is empty", "", ""],
  ])("takes base64 %s", (_, text, value) => {
    expect(itemOf(`{"key":"k","value":"${text}","base64":true}`).value).toBe(value);
    expect(itemOf(`{"key":"k","value_b64":"${text}"}`).value).toBe(value);
  });

  test("prefers the TTL to an absolute expiry, as Cloudflare does", () => {
    const item = itemOf('{"key":"k","value":"v","expiration":1893456000,"expiration_ttl":60}');
    expect([item.ttl, item.expires]).toEqual([60, undefined]);
  });

  test("may have its numbers in quotes, and null for none", () => {
    expect(itemOf('{"key":"k","value":"v","expiration":"1893456000"}').expires).toBe(1893456000);
    expect(itemOf('{"key":"k","value":"v","expiration_ttl":"60.5"}').ttl).toBe(60.5);
    const none =
      '{"key":"k","value":"v","expiration":null,"expiration_ttl":null,"metadata":null,"content_type":null,"base64":null}';
    expect(Object.keys(itemOf(none))).toEqual(["raw", "key", "value"]);
  });

  test("may have a trailing comma", () => {
    expect(itemOf('{"key":"k","value":",}" , } ')).toMatchObject({ key: "k", value: "LH0=" });
    expect(faultOf('{"key":"k","value":"v",,}').reason).toContain("not JSON");
  });

  test("keeps numbers as they are written, and reads a time in any notation", () => {
    const item = itemOf('{"key":"k","value":"v","expiration":1.893456e9,"metadata":[1e400,2.0]}');
    expect([item.expires, JSON.stringify(item.metadata)]).toEqual([1893456000, "[1e400,2.0]"]);
    expect(faultOf('{"key":"k","value":5.0}').reason).toContain("not 5.0");
  });

  test.each([
    ["{", "not JSON"],
    ["[1]", "not an array"],
    ['{"value":"v"}', "want a key: a string, not nothing"],
    ['{"key":"","value":"v"}', "The key is empty"],
    ['{"key":7,"value":"v"}', "want a key: a string, not 7"],
    ['{"key":"\\ud800","value":"v"}', "lone surrogate"],
    ['{"key":"k"}', "want either value"],
    ['{"key":"k","value":"v","value_b64":""}', "want either value"],
    ['{"key":"k","value":7}', "want value to be a string, not 7"],
    ['{"key":"k","value":{"a":1}}', "JSON.stringify"],
    ['{"key":"k","value":null}', "want value to be a string, not null"],
    ['{"key":"k","value":"cut \\ud83d"}', "lone surrogate"],
    ['{"key":"k","value_b64":"A"}', "want value_b64 to be base64"],
    ['{"key":"k","value_b64":"A==="}', "want value_b64 to be base64"],
    ['{"key":"k","value_b64":"AA==AAAA"}', "want value_b64 to be base64"],
    // The last digit has bits that fit in no byte: the text is truncated, or not base64.
    ['{"key":"k","value_b64":"AB=="}', "want value_b64 to be base64: stray bits"],
    ['{"key":"k","value_b64":"AB"}', "want value_b64 to be base64: stray bits"],
    ['{"key":"k","value_b64":"AA==","base64":false}', "not both"],
    ['{"key":"k","value":"v","expires":1}', 'unknown field "expires"'],
    ['{"a":"1","b":"2"}', "--format json-map"],
    ['{"key":"k","value":"v","expiration":"soon"}', '"soon"'],
    ['{"key":"k","value":"v","expiration":1893456000000}', "looks like milliseconds"],
    ['{"key":"k","value":"v","expiration":"1e9"}', "want expiration"],
    ['{"key":"k","value":"v","base64":"yes"}', "want base64 to be true or false"],
    ['{"key":"k","value":"é","base64":true}', "want value to be base64"],
  ])("%s is a fault", (text, reason) => {
    expect(faultOf(text).reason).toContain(reason);
  });

  test("names its key if it has one, and no line number relative to the item", () => {
    expect(faultOf('{"key":"k","value":7}').key).toBe("k");
    const { key, reason } = faultOf('{"key":"a\\\\\\"b","value":"v"');
    expect(key).toBe('a\\"b');
    expect(reason).not.toContain("line");
    for (const text of ["{", '{"value":"v"}', '{"key":7}', '{"value":{"key":"k"},'])
      expect(faultOf(text).key).toBeNull();
  });

  test.each<[string, number, "item" | "fault"]>([
    ["value_b64", VALUE_BYTES_MAX, "item"],
    ["value_b64", VALUE_BYTES_MAX + 1, "fault"],
    ["value", VALUE_BYTES_MAX + 1, "fault"],
  ])("%s with %d bytes is an %s", (field, count, status) => {
    const text = field === "value" ? "x".repeat(count) : Buffer.alloc(count).toString("base64");
    expect(parseItem(raw(`{"key":"k","${field}":"${text}"}`)).status).toBe(status);
  });

  test("metadata that is too deep to be written is a fault", () => {
    const depth = 200_000;
    const metadata = "[".repeat(depth) + "]".repeat(depth);
    expect(faultOf(`{"key":"k","value":"v","metadata":${metadata}}`).reason).not.toBe("");
  });

  test("invalid UTF-8 is a fault, and is not replaced silently", () => {
    const text = new TextEncoder().encode('{"key":"k","value":"?"}');
    text[text.indexOf(0x3f)] = 0xff;
    expect(faultOf(text).reason).toContain("not UTF-8");
  });
});
