/**
 * The entry point of gyre/testing: a real node in memory, whose clock and faults a test controls
 * (docs/internals/embedding.md#the-test-store).
 */
import "./embedded/check-node.cts";
import "./embedded/check-globals.cts";
import { checkStoreOptions } from "./testing/checks.ts";
import { Store } from "./testing/store.ts";
import type { TestStore, TestStoreOptions } from "./testing/types.ts";

export type * from "./testing/types.ts";

/** Resolves when the store accepts requests. Rejects with a readable message if an option is invalid. */
export async function createTestStore(options: TestStoreOptions = {}): Promise<TestStore> {
  checkStoreOptions(options);
  const store = new Store(options);
  try {
    await store.reset();
  } catch (error) {
    await store.close();
    throw error;
  }
  return store.toPublic();
}
