import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { toBase64 } from "../../../../src/client/contract/wire.ts";
import { OwnerTable, partitionOfKey } from "../../../../src/client/routing/owner-table.ts";
import type { NamespaceId } from "../../../../src/core/base/ids.ts";
import { makeKey, partitionOf } from "../../../../src/core/base/key.ts";
import { namespaceIdFor, partitionKeyRuleOf } from "../../../../src/core/base/partition-key.ts";
import { createTestHasher } from "../../../support/hasher.ts";

const hasher = await createTestHasher();
const RULED = namespaceIdFor(2, { delimiter: ":", depth: 2 });

test("the client finds the partition that the server does", async () => {
  const part = fc.string({ unit: "grapheme", maxLength: 8 });
  const keys = fc.array(part, { minLength: 1, maxLength: 4 }).map((parts) => parts.join(":"));
  for (const key of [...(await fc.sample(keys, { numRuns: 300, seed: 1 })), "é".repeat(256)]) {
    for (const id of [1, 70_000, RULED]) {
      const { hash } = makeKey(hasher, id as NamespaceId, key);
      for (const partitions of [16, 16_384]) {
        const keyspace = { namespaceId: id, partitionKey: partitionKeyRuleOf(id), partitions };
        expect(partitionOfKey(keyspace, key)).toBe(partitionOf(hash, partitions));
      }
    }
  }
});

test("a table of over 255 members has entries of two bytes, nearest first", () => {
  const members = Array.from({ length: 300 }, (_, n) => ({ url: `http://n${n + 1}` }));
  const owners = toBase64(Uint8Array.of(1, 44, 0, 7, 0, 0));
  const wire = { namespaceId: 1, partitions: 1, url: "http://n7", members, width: 3, owners };
  const table = new OwnerTable(wire, "http://tunnel");
  expect(table.find("k", () => true)?.url).toBe("http://n300");
  expect(table.find("k", ({ url }) => url !== "http://n300")?.url).toBe("http://tunnel");
  expect(table.find("k", () => false)).toBeUndefined();
});
