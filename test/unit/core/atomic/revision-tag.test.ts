import { expect, test } from "bun:test";
import { etagOfRevision } from "../../../../src/core/atomic/revision.ts";

test("the ETag of a revision is strong and exact", () => {
  expect(etagOfRevision(Number.MAX_SAFE_INTEGER)).toBe('"9007199254740991"');
});
