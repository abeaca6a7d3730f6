import { expect, test } from "bun:test";
import { PeerError } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { JudgeReturn } from "../../../../src/replication/judge/judge-return.ts";
import { HintCluster } from "../../../support/hint-cluster.ts";
import { byName } from "../../../support/peer-messages.ts";
import { type FakeNode, fillDisk, type PutOptions } from "../../../support/replication-cluster.ts";

const CREATE = { ifNoneMatch: { any: true } } as const;
const LOST = "precondition-failed";

/** Three owners and three other nodes. A record takes 30 ms to its replicas, so two coordinators would both win. */
function setUp() {
  const world = new HintCluster();
  const { owners, others } = world.positions("k");
  const [first, second, third] = owners as [FakeNode, FakeNode, FakeNode];
  for (const { handlers } of world.nodes) {
    const { write } = handlers;
    Object.assign(handlers, {
      write: async (...message: Parameters<NonNullable<typeof write>>) => {
        await new Promise<void>((resolve) => world.clock.after(30, resolve));
        return await write?.(...message);
      },
    });
  }
  const create = async (node: FakeNode, terms: PutOptions = {}): Promise<string> => {
    const request = world.putRequest("k", node.id, { ...CREATE, ...terms });
    return (await node.coordinator.put(request)).status;
  };
  const race = async (nodes: readonly FakeNode[], terms?: PutOptions): Promise<string[]> =>
    (await world.settle(Promise.all(nodes.map((node) => create(node, terms))))).sort();
  const coordinators = (): FakeNode[] =>
    world.nodes.filter(({ sent }) => sent.some(({ kind }) => kind === "write"));
  const wait = (ms: number): Promise<void> => world.clock.run(world.clock.monotonicMs() + ms);
  return { world, first, second, third, owners, others, create, race, coordinators, wait };
}

function oneWinnerOf(racers: number): string[] {
  return ["ok", ...Array<string>(racers - 1).fill(LOST)];
}

function forwardsOf({ sent }: FakeNode): string[] {
  return sent.filter(({ kind }) => kind === "forward").map(({ to }) => to);
}

for (const terms of [{}, { isBulk: true }, { consistency: { count: 2 } }] as const) {
  test(`of creates at all nodes one wins, each after one forward at most: ${JSON.stringify(terms)}`, async () => {
    const { world, first, race } = setUp();
    expect(await race(world.nodes, terms)).toEqual(oneWinnerOf(6));
    for (const node of world.nodes) {
      expect(forwardsOf(node)).toEqual(node === first ? [] : [first.id]);
    }
  });
}

for (const consistency of [{ level: "one" }, { level: "local-quorum" }, { count: 1 }] as const) {
  test(`a conditional put at ${JSON.stringify(consistency)} stays with the owner that has received it`, async () => {
    const { third, race } = setUp();
    expect(await race([third], { consistency })).toEqual(["ok"]);
    expect(forwardsOf(third)).toEqual([]);
  });
}

test("the second owner judges while the first is down, also before anybody knows that", async () => {
  for (const isKnown of [true, false]) {
    const { world, first, race } = setUp();
    world.leave(first);
    if (!isKnown) world.down.delete(first.id);
    expect(await race(world.nodes.filter((node) => node !== first))).toEqual(oneWinnerOf(5));
  }
});

test("an owner passes a write on to the first one, which its sender takes for down", async () => {
  const { first, second, others, race } = setUp();
  const sender = others[0] as FakeNode;
  Object.assign(sender.replication.membership, {
    liveness: (node: string) => (node === first.id ? "down" : "up"),
  });
  expect(await race([sender, first])).toEqual(oneWinnerOf(2));
  expect([forwardsOf(sender), forwardsOf(second)]).toEqual([[second.id], [first.id]]);
});

test("a node that has just started tries the owners that it still takes for down", async () => {
  const { first, second, race } = setUp();
  second.coordinator.judge.stepAside("starting");
  Object.assign(second.replication.membership, {
    liveness: (node: string) => (node === second.id ? "up" : "down"),
  });
  expect(await race([second, first])).toEqual(oneWinnerOf(2));
  expect(forwardsOf(second)).toEqual([first.id]);
});

test("conditional puts on their way to a judge share a request, whose number is limited", async () => {
  const { third, race } = setUp();
  await race([third, third]);
  const [one, other] = third.sent.filter(({ kind }) => kind === "forward");
  expect(one?.group).toBeDefined();
  expect(other?.group).toBe(one?.group as string);
});

test("a fallback coordinates a conditional put if no owner takes it", async () => {
  const { world, owners, others, race } = setUp();
  const [sender] = others as [FakeNode];
  world.also = (_from, to, kind) =>
    kind === "forward" && owners.some(({ id }) => id === to) ? "refuse" : "deliver";
  expect(await race([sender, sender])).toEqual(oneWinnerOf(2));
  expect(sender.replication.counters.fallbackCoordinations).toBe(1);
});

const TROUBLES: Record<string, (world: HintCluster, node: FakeNode) => void> = {
  "a full disk": (_world, node) => fillDisk(node),
  "a wrong clock": (world, { id }) => world.clocksOff.add(id),
  "a database that may be outdated": (world, { id }) => world.unsure.add(id),
};

for (const [name, cause] of Object.entries(TROUBLES)) {
  test(`a judge with ${name} hands the race to the next owner`, async () => {
    const { world, first, second, race, coordinators } = setUp();
    cause(world, first);
    expect(await race(world.nodes)).toEqual(oneWinnerOf(6));
    expect(coordinators()).toContain(second);
    expect(new Set(forwardsOf(first))).toEqual(new Set([second.id]));
  });
}

test("a write that a full judge refuses waits for a rival that has fitted there", async () => {
  const { first, race } = setUp();
  const { write } = first.store;
  first.store.write = () => {
    first.store.write = write;
    throw new DiskFullError("full");
  };
  expect(await race([first, first, first])).toEqual(oneWinnerOf(3));
});

test("when all owners are full, each is asked once and the client is told so", async () => {
  const { world, owners, first, second, third, race } = setUp();
  owners.forEach(fillDisk);
  expect(await race([third])).toEqual(["disk-full"]);
  expect(world.nodes.flatMap(forwardsOf).sort()).toEqual([first.id, second.id, third.id].sort());
});

test("a judge with a wrong clock coordinates if no later owner takes the write", async () => {
  const { world, first, race } = setUp();
  world.clocksOff.add(first.id);
  world.also = (_from, _to, kind) => (kind === "forward" ? "refuse" : "deliver");
  expect(await race([first, first])).toEqual(oneWinnerOf(2));
});

test("a write goes to no other owner if the judge is overloaded, or may have executed it", async () => {
  const { world, first, third, race } = setUp();
  world.also = (_from, _to, kind) => (kind === "forward" ? "break-connection" : "deliver");
  expect(await race([third])).toEqual(["quorum-not-reached"]);
  Object.assign(first.handlers, {
    forward: () => Promise.reject(new PeerError("refused", "overloaded", "busy")),
  });
  expect(await race([third])).toEqual(["overloaded"]);
  expect(forwardsOf(third)).toEqual([first.id, first.id]);
});

test("a write waits for its rival at a judge that has announced its stop, but not at a silent one", async () => {
  for (const isSilent of [false, true]) {
    const { world, first, second, create, wait } = setUp();
    world.also = (_from, to, kind) =>
      to === first.id && kind === "forward" ? "silence" : "deliver";
    const earlier = create(second, { timeoutMs: 1_000 });
    await wait(10);
    world.down.add(first.id);
    Object.assign(second.replication.peerTimes, {
      isSilent: (node: string) => isSilent && node === first.id,
    });
    const later = create(second).then(() => "later");
    const ended = await world.settle(Promise.race([earlier.then(() => "earlier"), later]));
    expect(ended).toBe(isSilent ? "later" : "earlier");
  }
});

test("a write that has missed the judge, and then waited for a rival, goes to the judge once that is back", async () => {
  const { world, first, second, create, coordinators, wait } = setUp();
  const setForwards = (fate: "silence" | "refuse" | "deliver"): void => {
    world.also = (_from, _to, kind) => (kind === "forward" ? fate : "deliver");
  };
  setForwards("silence");
  const rival = create(second, { timeoutMs: 1_000 });
  await wait(10);
  setForwards("refuse");
  const waiting = create(second);
  await wait(10);
  setForwards("deliver");
  second.coordinator.judge.noteReturn();
  await world.settle(rival);
  expect(await world.settle(waiting)).toBe("ok");
  expect(coordinators().map(({ id }) => id)).toEqual([first.id]);
});

test("a judge leaves only when its writes have ended, and hands on those that arrive meanwhile", async () => {
  const { world, first, second, create, wait } = setUp();
  const running = create(first);
  await wait(1);
  const left = first.coordinator.judge.leave();
  const meanwhile = create(first);
  await world.settle(left);
  world.down.add(first.id);
  const statuses = await world.settle(Promise.all([running, meanwhile, create(second)]));
  expect<string[]>(statuses).toEqual(oneWinnerOf(3));
  expect(forwardsOf(first)).toEqual([second.id]);
});

test("a restarted judge takes its keys back only when its substitute's writes have ended", async () => {
  const { world, first, second, create, race, wait } = setUp();
  const gossip = (): Promise<void> => Promise.resolve(void world.down.delete(first.id));
  const returns = world.nodes.map((node) => {
    const own = new JudgeReturn(node.replication, node.coordinator.judge, gossip);
    Object.assign(node.handlers, byName(own.handlers()));
    if (node !== first) node.coordinator.judge.resume("starting");
    return own;
  });
  world.down.add(first.id);
  const substituted = create(second);
  await wait(1);
  const back = (returns[world.nodes.indexOf(first)] as JudgeReturn).step();
  const atOnce = create(first);
  const afterwards = back.then(() => create(first));
  expect<string[]>(await world.settle(Promise.all([substituted, atOnce, afterwards]))).toEqual(
    oneWinnerOf(3),
  );
  first.sent.length = 0;
  expect(await race([first])).toEqual([LOST]);
  expect(forwardsOf(first)).toEqual([]);
});
