import { expect, test } from "bun:test";
import { ORPHANED_ROWS_AT_ONCE } from "../../../../src/core/base/limits.ts";
import { MANY_HELD_ROWS } from "../../../../src/replication/transfer/held-rows.ts";
import { createTestHasher } from "../../../support/hasher.ts";

test("decoding a request hashes no key, because that work must wait for its slice", async () => {
  let uses = 0;
  const hasher = new Proxy(await createTestHasher(), {
    get: (target, name) => {
      uses++;
      return Reflect.get(target, name).bind(target);
    },
  });
  const rows = Array.from({ length: ORPHANED_ROWS_AT_ONCE }, (_, at) => [
    1,
    `key-${at}`,
    new Uint8Array(8),
  ]);
  const fields = [1, rows.flat()];
  const request = MANY_HELD_ROWS.request.decode(fields, hasher, null as never);
  expect(uses).toBe(0);
  expect(MANY_HELD_ROWS.request.encode(request)).toEqual(fields);
});
