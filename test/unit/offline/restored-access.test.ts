import { expect, test } from "bun:test";
import { encode } from "@msgpack/msgpack";
import { encodeContent, encodeRow } from "../../../src/cluster/access/token-row.ts";
import { accessIn, openIfReleased } from "../../../src/offline/restored-access.ts";

const NOW_MS = 1_767_225_600_000;

function backupOf(values: Readonly<Record<string, Uint8Array>>) {
  return {
    get: (name: string) => values[name],
    names: (prefix: string) => Object.keys(values).filter((name) => name.startsWith(prefix)),
  };
}

function token(
  id: string,
  changes: { readonly isRevoked?: boolean; readonly expiresAtMs?: number },
) {
  const { isRevoked = false, expiresAtMs = 0 } = changes;
  const content = { digest: new Uint8Array(32), name: `for ${id[0]}`, createdAtMs: 1, expiresAtMs };
  const body = encodeContent({ ...content, grants: [] });
  return { [`access/token/${id}`]: encode(encodeRow({ id, isRevoked, body })) };
}

const LAYOUT = { "layout/document": new Uint8Array(1) };

test("a backup of version 0.1.0 is of an open cluster, and is restored as one", () => {
  const released = backupOf(LAYOUT);
  expect(accessIn(released, NOW_MS)).toEqual({ isOpen: true, validTokens: [] });
  expect([...openIfReleased(released)]).toEqual([["access/openness", new Uint8Array([1])]]);
});

test("a restore revives the tokens that are neither revoked nor expired in the backup", () => {
  const [valid, revoked, expired] = ["a".repeat(16), "b".repeat(16), "c".repeat(16)] as const;
  const backup = backupOf({
    ...LAYOUT,
    "access/openness": new Uint8Array([2]),
    ...token(valid, { expiresAtMs: NOW_MS + 1 }),
    ...token(revoked, { isRevoked: true }),
    ...token(expired, { expiresAtMs: NOW_MS }),
  });
  const validTokens = [{ id: valid, name: "for a" }];
  expect(accessIn(backup, NOW_MS)).toEqual({ isOpen: false, validTokens });
  expect(openIfReleased(backup).size).toBe(0);
});
