import { describe, expect, test } from "bun:test";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { parseNamespaceId } from "../../../../src/core/base/ids.ts";
import {
  makeKey,
  partitionOf,
  partitionOfRange,
  positionOf,
} from "../../../../src/core/base/key.ts";
import { successorOfPrefix } from "../../../../src/core/base/key-range.ts";
import { PARTITIONS_MAX } from "../../../../src/core/base/limits.ts";
import {
  namespaceIdFor,
  PARTITION_KEY_DELIMITERS,
  partitionKeyLength,
  partitionKeyRuleOf,
  RULED_IDS_FROM,
} from "../../../../src/core/base/partition-key.ts";
import { afterWrite, demandOf, NEW_SESSION } from "../../../../src/core/records/session.ts";
import { dotOf } from "../../../support/arbitraries.ts";
import { expectGolden } from "../../../support/golden.ts";
import { createTestHasher } from "../../../support/hasher.ts";

const hasher = await createTestHasher();
const RULE = { delimiter: ":", depth: 2 };
const USERS = parseNamespaceId(namespaceIdFor(2, RULE));
const hashOf = (text: string, id: number = USERS) =>
  makeKey(hasher, parseNamespaceId(id), text).hash;

describe("a namespace id", () => {
  test("holds every rule, and is never below the next id", () => {
    const rules = [...PARTITION_KEY_DELIMITERS].flatMap((delimiter) =>
      [1, 2, 3, 4, 5, 6, 7].map((depth) => ({ delimiter, depth })),
    );
    for (const next of [2, 122, RULED_IDS_FROM + 255, 2 ** 31 + 1, 2 ** 32 - 256]) {
      const ids = [null, ...rules].map((rule) => namespaceIdFor(next, rule));
      expect(ids.map(partitionKeyRuleOf)).toEqual([null, ...rules]);
      expect(Math.min(...ids)).toBeGreaterThanOrEqual(next);
    }
  });

  test("counts up by one until there is a rule", () => {
    expect([namespaceIdFor(7, null), namespaceIdFor(USERS + 1, null)]).toEqual([7, 2 ** 30 + 256]);
  });
});

test("a partition key ends with its last delimiter, and a key with too few has none", () => {
  const texts = ["user:42:cart:1", "user:42:", "user:42", "::", "é:é:é", "user"];
  expect(texts.map((text) => partitionKeyLength(USERS, utf8Encode(text)))).toEqual([
    8, 8, 0, 2, 6, 0,
  ]);
});

describe("the keys of one partition key", () => {
  const hashes = Array.from({ length: 1_000 }, (_, i) => hashOf(`user:42:${i}`));

  test("share their partition, but no position", () => {
    expect(new Set(hashes.map((hash) => partitionOf(hash, PARTITIONS_MAX))).size).toBe(1);
    expect(new Set(hashes.map(positionOf)).size).toBe(hashes.length);
  });

  test("are told apart by a session", () => {
    const written = {
      dot: dotOf(1, 1, 1),
      stamp: 1,
      deleted: false,
      expiresAtMs: 0,
      context: null,
    };
    const session = afterWrite(NEW_SESSION, hashOf("user:42:7"), written, 0);
    const known = hashes.flatMap((hash, i) =>
      demandOf(session, hash).minimum === null ? [] : [i],
    );
    expect(known).toEqual([7]);
  });
});

test("a range has one partition only if it lies within a partition key", () => {
  const of = (start: string, end: Uint8Array | null, namespace = USERS) =>
    partitionOfRange(hasher, { namespace, start: utf8Encode(start), end }, 1024);
  const ofPrefix = (prefix: string, namespace = USERS) =>
    of(prefix, successorOfPrefix(utf8Encode(prefix)), namespace);
  const own = partitionOf(hashOf("user:1:x"), 1024);
  expect([ofPrefix("user:1:"), ofPrefix("user:1:a:b")]).toEqual([own, own]);
  const wide = [
    ...["", "user:", "user:1"].map((prefix) => ofPrefix(prefix)),
    ofPrefix("user:1:", parseNamespaceId(122)),
    of("user:1:", null),
    of("user:1:", utf8Encode("user:1;\u0000")),
  ];
  expect(wide.filter((partition) => partition !== null)).toEqual([]);
});

const TEXTS = ["user", "user:42", "user:42:", "user:42:cart", "user:42:a:b", "é:😀:é", "a/b", "::"];

function hashLines(id: number): string[] {
  return TEXTS.map((text) => {
    const { hi, lo } = hashOf(text, id);
    const hex = [hi, lo].map((half) => half.toString(16).padStart(8, "0")).join("");
    return `${id} ${JSON.stringify(text)} ${hex}\n`;
  });
}

// Version 0.1.0 computed this file. The low bytes of these ids look like rules.
test("hashes in ids without a rule are those of released versions", () => {
  const ids = [1, 121, 122, 113, 65_658, RULED_IDS_FROM - 134, RULED_IDS_FROM + 256];
  expectGolden("released-key-hashes.txt", ids.flatMap(hashLines).join(""));
});

test("ids and hashes with a rule are those of the golden file", () => {
  const rules = [RULE, { delimiter: "/", depth: 1 }, { delimiter: "~", depth: 7 }];
  const lines = [2, 2 ** 31].flatMap((next) =>
    rules.flatMap((rule) => [
      `${JSON.stringify(rule)}\n`,
      ...hashLines(namespaceIdFor(next, rule)),
    ]),
  );
  expectGolden("partition-key-hashes.txt", lines.join(""));
});
