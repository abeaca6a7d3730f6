/** Detects a bug that can no longer be planted, without running the hour-long campaign. */
import { describe, expect, test } from "bun:test";
import { faultsOfEdits } from "./edit-faults.ts";
import { editsOf } from "./mutation.ts";
import { MUTATIONS } from "./mutations.ts";

describe("the planted bugs", () => {
  for (const mutation of MUTATIONS) {
    test(`"${mutation.name}" can be planted`, async () => {
      expect(await faultsOfEdits(editsOf(mutation))).toEqual([]);
    });
  }
});
