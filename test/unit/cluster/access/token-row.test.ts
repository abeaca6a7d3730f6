import { expect, test } from "bun:test";
import { encode } from "@msgpack/msgpack";
import {
  decodeContent,
  decodeRow,
  encodeContent,
  encodeRow,
  mergeRows,
} from "../../../../src/cluster/access/token-row.ts";
import { bytesToHex } from "../../../../src/core/base/bytes.ts";

const CONTENT = {
  digest: new Uint8Array(32).fill(0x11),
  name: "web",
  createdAtMs: 5,
  expiresAtMs: 0,
  grants: [{ allow: ["read"], namespace: "shop", prefix: "a/" }],
} as const;
const ROW = { id: "ab".repeat(8), isRevoked: false, body: encodeContent(CONTENT) };

test("a stored token has these bytes on every node, and is read back", () => {
  const digest = `c420${"11".repeat(32)}`;
  const body = `95${digest}a37765620500919391a472656164a473686f70a2612f`;
  expect(bytesToHex(ROW.body)).toBe(body);
  expect(bytesToHex(encode(encodeRow(ROW)))).toBe(`93b0${"6162".repeat(8)}c2c439${body}`);
  expect(decodeContent(ROW.body)).toEqual(CONTENT);
  expect(decodeRow(encodeRow(ROW))).toEqual(ROW);
});

test("a grant's first namespace id is its fourth field, which is 0 if the grant is void", () => {
  const [grant] = CONTENT.grants;
  const bindings = [
    [{ firstId: 7 }, "07"],
    [{ isVoid: true }, "00"],
  ] as const;
  for (const [binding, last] of bindings) {
    const content = { ...CONTENT, grants: [{ ...grant, ...binding }] };
    const body = encodeContent(content);
    expect(bytesToHex(body)).toMatch(new RegExp(`919491a472656164a473686f70a2612f${last}$`));
    expect(decodeContent(body)).toEqual(content);
  }
});

test("a token with fields from a later version has no grants here", () => {
  const { digest } = CONTENT;
  const grant = [["read"], "*", ""];
  const later = [
    [digest, "", 1, 0, [grant], "only from this address"],
    [digest, "", 1, 0, [[["read", "watch"], "*", ""]]],
    [digest, "", 1, 0, [[...grant, "only at night"]]],
    [digest, "", 1, 0, [[...grant, 7, 8]]],
  ];
  for (const fields of later) expect(decodeContent(encode(fields))).toMatchObject({ grants: null });
  expect(() => decodeContent(encode([digest, 7]))).toThrow("token.name");
});

test("merging rows is commutative, and a revocation is permanent", () => {
  const revoked = { ...ROW, isRevoked: true };
  const other = { ...ROW, body: encodeContent({ ...CONTENT, name: "another" }) };
  expect([mergeRows(ROW, revoked), mergeRows(revoked, ROW)]).toEqual([revoked, revoked]);
  expect(mergeRows(other, revoked)).toEqual(mergeRows(revoked, other));
  expect(mergeRows(other, revoked).isRevoked).toBe(true);
});
