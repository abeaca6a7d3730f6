import { expect, test } from "bun:test";
import { HINT_BYTES_MAX, RECORD_BYTES_MAX } from "../../../../src/core/base/limits.ts";
import { hintBudget } from "../../../../src/replication/replica/hints.ts";
import { dotOf, siblingOf } from "../../../support/arbitraries.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

const GIB = 1024 ** 3;

test("hints may take a tenth of a small disk, and a gibibyte of a large one", () => {
  expect(hintBudget(4 * GIB)).toBe(Math.floor(0.4 * GIB));
  expect(hintBudget(4000 * GIB)).toBe(HINT_BYTES_MAX);
});

test("a disk of unknown size counts as a large one", () => {
  expect(hintBudget(0)).toBe(HINT_BYTES_MAX);
});

// The merged hint would exceed the message size and never reach its owner.
test("a hint too large to deliver once merged is refused, and the existing one stays", () => {
  const world = new ReplicationCluster(["eu", "eu", "eu", "eu"]);
  const { store, replication } = world.node(0);
  const target = world.node(1).id;
  const key = world.key("k");
  const recordOf = (actor: number) => {
    const sibling = siblingOf(dotOf(actor, 1, 1), { valueBytes: RECORD_BYTES_MAX * 0.6 });
    return { context: [sibling.dot], siblings: [sibling] };
  };
  expect(replication.hints.keep(key, target, recordOf(1), 1)).not.toBeNull();
  expect(replication.hints.keep(key, target, recordOf(2), 1)).toBeNull();
  expect(store.sideRowsOf(key)).toMatchObject([{ record: recordOf(1) }]);
});
