import { expect, test } from "bun:test";
import {
  hideTokens,
  isTokenId,
  makeToken,
  parseToken,
  tokenText,
} from "../../../../src/core/access/access-token.ts";
import { parseSealedKey, sealedKeyText } from "../../../../src/core/access/sealed-key.ts";

const TOKEN = makeToken(new Uint8Array(8).fill(0xab), new Uint8Array(20).fill(0x1f));
const TEXT = `gyre_${"ab".repeat(8)}_${"1f".repeat(20)}`;
const SECRET = "1f".repeat(4);

test("a token consists of letters, digits and _, and round-trips", () => {
  expect(tokenText(TOKEN)).toBe(TEXT);
  expect(parseToken(TEXT)).toEqual(TOKEN);
  expect(isTokenId(TOKEN.id)).toBe(true);
});

test("an incomplete token does not parse", () => {
  const damaged = [
    TEXT.slice(1),
    TEXT.slice(0, -1),
    `${TEXT}0`,
    TEXT.toUpperCase(),
    `${TEXT}\n`,
    "",
  ];
  expect(damaged.map(parseToken)).toEqual(damaged.map(() => undefined));
});

test("redaction leaves at most a token's id, however malformed the token is", () => {
  expect(hideTokens(`refused ${TEXT}, twice: ${TEXT}`)).toBe(
    `refused gyre_${TOKEN.id}_... twice: gyre_${TOKEN.id}_...`,
  );
  const damaged = [
    TEXT.slice(0, 40),
    TEXT.replace("_1f", '_"1f'),
    TEXT.replace("abab_", "ab\u00e4ab_"),
    sealedKeyText({ madeAtMs: 1_767_225_600_000, mac: new Uint8Array(32).fill(0x1f) }),
  ];
  for (const text of damaged) expect(hideTokens(`Bearer ${text}`)).not.toContain(SECRET);
});

test("names that only begin like a token are left as they are", () => {
  const text = "gyre_http_requests_total and gyre_http_request_duration_seconds_bucket";
  expect(hideTokens(text)).toBe(text);
});

test("a sealed key round-trips, and nothing else parses as one", () => {
  const sealed = { madeAtMs: 1_767_225_600_000, mac: new Uint8Array(32).fill(7) };
  expect(parseSealedKey(sealedKeyText(sealed))).toEqual(sealed);
  expect(parseSealedKey(TEXT)).toBeUndefined();
});
