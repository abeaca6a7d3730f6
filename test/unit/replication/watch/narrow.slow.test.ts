/** Watches of a single shard, on whole nodes in virtual time (rules 21 to 23 of docs/internals/watch.md). */
import { afterEach, describe, expect, test } from "bun:test";
import { decodeId, encodeId, type WatchId } from "../../../../src/replication/watch/position.ts";
import { WatchService } from "../../../../src/replication/watch-service.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { WatchCluster } from "../../../support/watch-cluster.ts";

const hasher = await createTestHasher();
const USERS = Array.from({ length: 12 }, (_, at) => `user:${at}:`);
let c: WatchCluster;

async function start(count = 6): Promise<void> {
  const regions = Array.from({ length: count }, (_, at) => `region-${at % 3}`);
  c = new WatchCluster(await DistantCluster.start(regions, 10));
}

afterEach(() => c.stop());

/** The questions for changes in five calm seconds, by source. */
async function polls(): Promise<number[]> {
  await c.pass(2_500);
  const counts = new Map<string, number>();
  const { changes } = WatchService.prototype;
  WatchService.prototype.changes = function (node, question) {
    counts.set(node, (counts.get(node) ?? 0) + 1);
    return changes.call(this, node, question);
  };
  try {
    await c.pass(5_000);
  } finally {
    WatchService.prototype.changes = changes;
  }
  return [...counts.values()];
}

async function canGet(namespace: string, key: string): Promise<boolean> {
  const target = `/v1/kv/${namespace}/${key}?consistency=quorum&sloppy=false`;
  return (await c.nodes.live.fetch(target)).status !== 503;
}

function decoded(id: string): WatchId {
  return decodeId(hasher, id) as WatchId;
}

describe("a watch of one key", () => {
  test("polls three nodes once a second, also after a wider watch has left", async () => {
    await start();
    await c.watch("key=a");
    expect(await polls()).toEqual([5, 5, 5]);
    const wide = await c.watch("");
    expect(await polls()).toHaveLength(6);
    await wide.close();
    expect(await polls()).toEqual([5, 5, 5]);
  });

  test("resumes from an id that names every node", async () => {
    await start();
    const [narrow, wide] = [await c.watch("key=a"), await c.watch("")];
    const { positions } = decoded(wide.lastId);
    expect([decoded(narrow.lastId).positions.size, positions.size]).toEqual([3, 6]);
    const id = encodeId(hasher, { ...decoded(narrow.lastId), positions });
    await c.put("a");
    expect((await c.watch("key=a", { at: 1, id })).news()).toEqual(["put a"]);
  });

  test("is reset unless an owner that its id names responds", async () => {
    await start(3);
    await c.put("a");
    await c.pass(200);
    // This watcher stays, so the hub still knows the database of the owner that falls silent.
    const last = decoded((await c.watch("key=a")).lastId);
    const ids = [...last.positions].map((one) =>
      encodeId(hasher, { ...last, positions: new Map([one]) }),
    );
    c.nodes.silent.add(2);
    const news: string[] = [];
    for (const id of ids) news.push((await c.watch("key=a", { id })).news().join());
    expect(news.sort()).toEqual(["put a", "put a", "put a,reset"]);
  });
});

describe("with two of six nodes down", () => {
  async function expectAsAvailableAsGets(namespace: string, queryOf: (user: string) => string) {
    const openAll = () =>
      c.nodes.settle(Promise.all(USERS.map((user) => c.open(queryOf(user), { namespace }))));
    const running = await openAll();
    await c.pass(1_500);
    for (const node of [4, 5]) c.nodes.silent.add(node);
    const works = await c.nodes.settle(
      Promise.all(USERS.map((user) => canGet(namespace, `${user}a`))),
    );
    expect(new Set(works).size).toBe(2);
    const started = await openAll();
    await c.pass(1_500);
    for (const user of USERS) await c.send("PUT", `/v1/kv/${namespace}/${user}a?w=1`, "v");
    await c.pass(16_000);
    const expected = USERS.map((user, at) => [
      works[at] ? `put ${user}a` : "end quorum_not_reached",
    ]);
    for (const readers of [running, started]) {
      expect(readers.map((reader) => reader.news())).toEqual(expected);
    }
    expect(started.map((reader) => reader.of("sync").length > 2)).toEqual(works);
  }

  test("a watch of a key works wherever a strict get does", async () => {
    await start();
    await expectAsAvailableAsGets("default", (user) => `key=${user}a`);
  });

  test("so does a watch within a partition key, but not one of a shorter prefix", async () => {
    await start();
    await c.send("PUT", "/v1/namespaces/users", { partitionKey: { delimiter: ":", depth: 2 } });
    await c.pass(1_000);
    const wide = await c.watch("prefix=user:99", { namespace: "users" });
    await expectAsAvailableAsGets("users", (user) => `prefix=${user}`);
    expect(wide.news()).toEqual(["end quorum_not_reached"]);
  });

  test("a narrow watch does not wait for another watcher's reads of keys without a majority", async () => {
    await start();
    for (const node of [4, 5]) c.nodes.silent.add(node);
    await c.pass(20_000);
    const works = await c.nodes.settle(Promise.all(USERS.map((key) => canGet("default", key))));
    const healthy = USERS.filter((_, at) => works[at]);
    const readers = await c.nodes.settle(Promise.all(healthy.map((key) => c.open(`key=${key}`))));
    await c.nodes.settle(c.open(""));
    await c.pass(1_500);
    for (const key of USERS.filter((_, at) => !works[at])) await c.put(`${key}?w=1`);
    await c.pass(100);
    for (const key of healthy) await c.put(key);
    await c.pass(200);
    expect(await c.metric("watch_failed_reads_total")).toBeGreaterThan(0);
    expect(readers.map((reader) => reader.news())).toEqual(healthy.map((key) => [`put ${key}`]));
  });
});
