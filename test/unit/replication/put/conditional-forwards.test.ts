import { expect, test } from "bun:test";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { HintCluster } from "../../../support/hint-cluster.ts";
import { type FakeNode, fillDisk } from "../../../support/replication-cluster.ts";

/** At a stronger level it would go to the key's judge. */
const CREATE = {
  ifNoneMatch: { any: true },
  consistency: { level: "one" },
  timeoutMs: 1_000,
} as const;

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
  const puts = ["a", "b", "c"].map((value) =>
    sender.coordinator.put(world.putRequest("k", value, CREATE)),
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

/** An owner whose clock is off, and the two to which it delegates. None hears of a put at another in time. */
function delegating() {
  const world = new HintCluster();
  const [sender, first, second] = world.positions("k").owners as [FakeNode, FakeNode, FakeNode];
  Object.assign(sender.replication.membership, {
    roundTripMs: (node: string) => (node === first.id ? 1 : 9),
  });
  Object.assign(sender.replication, { region: "elsewhere", clockIsOff: () => true });
  // Every quorum read includes `second`.
  world.also = (from, to, kind) =>
    kind === "forward" || ([from, to].includes(second.id) && kind !== "write")
      ? "deliver"
      : "refuse";
  const create = async (): Promise<string> =>
    (await sender.coordinator.put(world.putRequest("k", "v", CREATE))).status;
  const forwards = (): number => sender.sent.filter(({ kind }) => kind === "forward").length;
  return { world, sender, first, second, create, forwards };
}

/** Only the next write fails. `then` runs as it does. */
function refuseOnce({ store }: FakeNode, then?: () => void): void {
  const { write } = store;
  store.write = () => {
    store.write = write;
    then?.();
    throw new DiskFullError("full");
  };
}

test("an owner does not coordinate a put that it has delegated if a rival has fitted at the full owner", async () => {
  const { world, first, second, create } = delegating();
  refuseOnce(first);
  fillDisk(second);
  const statuses = await world.settle(Promise.all([create(), create()]));
  expect(statuses.sort()).toEqual(["disk-full", "ok"]);
});

test("delegated puts that all other owners refuse race on at their own node", async () => {
  const { world, first, second, create } = delegating();
  fillDisk(first);
  fillDisk(second);
  const statuses = await world.settle(Promise.all([create(), create()]));
  expect(statuses.sort()).toEqual(["ok", "precondition-failed"]);
});

test("a delegated put that joins the race at the last owner does not win beside the first", async () => {
  const { world, first, second, create } = delegating();
  const late = Promise.withResolvers<string>();
  refuseOnce(first);
  fillDisk(second);
  const { write } = second.store;
  refuseOnce(second, () => {
    second.store.write = write;
    late.resolve(create());
  });
  const statuses = await world.settle(Promise.all([create(), late.promise]));
  expect(statuses.filter((status) => status === "ok")).toEqual(["ok"]);
});

test("rivals follow a put that came back to its own node, but do not keep the key there", async () => {
  const { world, first, second, create, forwards } = delegating();
  refuseOnce(first);
  refuseOnce(second);
  expect(await world.settle(create())).toBe("ok");
  await world.clock.run(world.clock.monotonicMs() + CREATE.timeoutMs / 2);
  expect(await world.settle(create())).toBe("precondition-failed");
  expect(forwards()).toBe(2);
  await world.clock.run(world.clock.monotonicMs() + CREATE.timeoutMs / 2);
  await world.settle(create());
  expect(forwards()).toBe(3);
});
