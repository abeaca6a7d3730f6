import { expect, test } from "bun:test";
import type { PartitionId } from "../../../../src/core/base/ids.ts";
import { namespaceIdFor } from "../../../../src/core/base/partition-key.ts";
import { afterWrite, NEW_SESSION } from "../../../../src/core/records/session.ts";
import type { ListShortfall } from "../../../../src/replication/replica/requests.ts";
import { refusalOfFailure } from "../../../../src/service/refusal.ts";
import { done } from "../../../support/hint-cluster.ts";
import { ListCluster, type ListOptions, threeRegions } from "../../../support/list-cluster.ts";

async function shortfallOf(cluster: ListCluster, options: ListOptions = {}) {
  const { failure } = await cluster.list(options);
  return failure?.status === "quorum-not-reached" ? failure.list : undefined;
}

test("a failed list counts the shards without a quorum, and knows whether one would work", async () => {
  const cluster = new ListCluster(threeRegions(9));
  const layout = cluster.node(0).replication.membership.layout();
  const shards = Array.from(
    { length: 16 },
    (_, p) => layout?.owners("default", p as PartitionId).reads ?? [],
  );
  const verdicts = new Set<boolean | undefined>();
  // Every set of the other eight nodes.
  for (let set = 0; set < 256; set++) {
    const dead = cluster.nodes.slice(1).filter((_, i) => (set >> i) & 1);
    const ids = dead.map(({ id }) => id);
    cluster.kill(...dead);
    const short = shards.filter((owners) => owners.filter((id) => ids.includes(id)).length >= 2);
    const down = ids.filter((id) => short.flat().includes(id));
    const worksAtOne = (await cluster.list({ level: "one" })).failure === null;
    const found = await shortfallOf(cluster);
    const wanted = { shards: short.length, of: 16, down, rebuilding: [], worksAtOne };
    expect(found).toEqual(short.length === 0 ? undefined : wanted);
    verdicts.add(found?.worksAtOne);
  }
  expect(verdicts.size).toBe(3);
});

test("a failed list tells a rebuilding node from one that is down", async () => {
  const cluster = new ListCluster(threeRegions(3), 3, { rebuilding: [1] });
  cluster.kill(cluster.node(2));
  expect(await shortfallOf(cluster)).toMatchObject({
    down: [cluster.node(2).id],
    rebuilding: [cluster.node(1).id],
  });
});

test("a failed list within a partition key names only that key's owners", async () => {
  const namespaceId = namespaceIdFor(1, { delimiter: ":", depth: 1 });
  const cluster = new ListCluster(threeRegions(9), 3, { namespaceId });
  const [at, ...down] = cluster.ownersOf("a:");
  if (at === undefined) throw new Error("no owners");
  cluster.kill(...cluster.nodes);
  expect(await shortfallOf(cluster, { at, prefix: "a:" })).toEqual({
    shards: 1,
    of: 1,
    down: down.map(({ id }) => id),
    rebuilding: [],
    worksAtOne: true,
  });
});

test("one is not advised for atomic keys, or in a session that needs a majority", async () => {
  const atomic = new ListCluster(threeRegions(3), 3, { kind: { kind: "atomic" } });
  atomic.kill(...atomic.nodes);
  expect((await shortfallOf(atomic))?.worksAtOne).toBe(false);

  const plain = new ListCluster(threeRegions(3));
  const { dot, stamp } = done(await plain.put(0, "k", "v"));
  const written = { dot, stamp, deleted: false, expiresAtMs: 0, context: null };
  const session = afterWrite(NEW_SESSION, plain.key("k").hash, written, plain.clock.wallMs());
  plain.kill(...plain.nodes);
  expect((await shortfallOf(plain, { session }))?.worksAtOne).toBe(false);
  expect((await shortfallOf(plain, { session: NEW_SESSION }))?.worksAtOne).toBe(true);
});

test("the refusal names the shards and the nodes, and advises one only if it would work", () => {
  const messageOf = (list: ListShortfall): string => {
    const counts = { acks: { primary: 1, fallback: 0, of: 2 }, needed: 2, indeterminate: false };
    return refusalOfFailure({ status: "quorum-not-reached", ...counts, list }, "default").message;
  };
  const nodes = { down: ["a".repeat(32), "b".repeat(32)], rebuilding: ["c".repeat(32)] };
  const list = { shards: 7, of: 1024, ...nodes, worksAtOne: true };
  expect(messageOf(list)).toMatch(
    /7 of 1024 shards.* down.*: a{8}, b{8}\. .*rebuilding: c{8}\. .*consistency=one/,
  );
  expect(messageOf({ ...list, rebuilding: [], worksAtOne: false })).toMatch(/b{8}$/);
});
