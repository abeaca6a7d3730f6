import { expect, test } from "bun:test";
import { DiskFullError } from "../../../src/env/disk.ts";
import { HintCluster } from "../../support/hint-cluster.ts";
import { type FakeNode, fillDisk } from "../../support/replication-cluster.ts";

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

/** Three creates race at a node that owns nothing, and forwards them to `nearest`. */
async function race(prepare: (nearest: FakeNode) => void): Promise<string[]> {
  const world = new HintCluster();
  const { owners, others } = world.positions("k");
  const [nearest, sender] = [owners[0], others[0]] as [FakeNode, FakeNode];
  Object.assign(sender.replication.membership, {
    roundTripMs: (node: string) => (node === nearest.id ? 1 : 9),
  });
  Object.assign(sender.replication, { region: "elsewhere" });
  prepare(nearest);
  // The other owners hear of a put at `nearest` too late for a read to find it.
  world.also = (from, _to, kind) =>
    from === nearest.id && kind === "write" ? "refuse" : "deliver";
  const terms = { ...CREATE, consistency: { level: "one" } } as const;
  const puts = ["a", "b", "c"].map((value) =>
    sender.coordinator.put(world.putRequest("k", value, terms)),
  );
  return (await world.settle(Promise.all(puts))).map(({ status }) => status).sort();
}

test("a conditional put that a full owner refuses goes to no other if its rival has fitted there", async () => {
  const statuses = await race(({ store }) => {
    const { write } = store;
    store.write = () => {
      store.write = write;
      throw new DiskFullError("full");
    };
  });
  expect(statuses).toEqual(["disk-full", "ok", "precondition-failed"]);
});

test("conditional puts that a full owner all refuses race on at the next one", async () => {
  expect(await race(fillDisk)).toEqual(["ok", "precondition-failed", "precondition-failed"]);
});
