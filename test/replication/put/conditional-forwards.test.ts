import { expect, test } from "bun:test";
import { HintCluster } from "../../support/hint-cluster.ts";
import type { FakeNode } from "../../support/replication-cluster.ts";

const CREATE = { ifNoneMatch: { any: true }, timeoutMs: 1_000 } as const;

// Racing puts went to different owners when the round trips changed between them, and both could win.
test("a conditional put follows an earlier one until its deadline, though another owner is nearer", async () => {
  const world = new HintCluster();
  const { owners, others } = world.positions("k");
  const [first, second] = owners.map(({ id }) => id);
  const sender = others[0] as FakeNode;
  let nearest = first;
  Object.assign(sender.replication.membership, {
    roundTripMs: (node: string) => (node === nearest ? 1 : 9),
  });
  Object.assign(sender.replication, { region: "elsewhere" });
  await world.putAt(sender, "k", "a", CREATE);
  nearest = second;
  await world.putAt(sender, "k", "b", CREATE);
  await world.putAt(sender, "k", "blind");
  await world.clock.run(world.clock.monotonicMs() + CREATE.timeoutMs);
  await world.putAt(sender, "k", "c", CREATE);
  const forwards = sender.sent.filter(({ kind }) => kind === "forward").map(({ to }) => to);
  expect<unknown>(forwards).toEqual([first, first, second, second]);
});
