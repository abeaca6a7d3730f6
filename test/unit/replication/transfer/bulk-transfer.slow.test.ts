/** Thousands of rows, counted in messages, commits and virtual time. */

import { beforeEach, describe, expect, test } from "bun:test";
import { PeerError, type WireFields } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import type { PartitionId } from "../../../../src/core/base/ids.ts";
import {
  COPY_ROW_BYTES,
  LIST_LIMIT_MAX,
  MESSAGE_LIFE_MS,
  SMALL_MESSAGE_ROWS,
} from "../../../../src/core/base/limits.ts";
import { begunRound } from "../../../../src/core/rebalance/round-steps.ts";
import { encodeHead } from "../../../../src/core/records/record-codec.ts";
import { sleep } from "../../../../src/env/worker.ts";
import { recoveryWorker } from "../../../../src/replication/recovery/recovery.ts";
import { ROW_RUN } from "../../../../src/replication/transfer/row-run.ts";
import { SHARD_ROWS } from "../../../../src/replication/transfer/shard-rows.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { HeldPages } from "../../../support/held-pages.ts";
import type { MessageName } from "../../../support/peer-messages.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import { type FakeNode, ReplicationCluster } from "../../../support/replication-cluster.ts";
import { BUSY_SLICE_ROWS, IDLE_SLICE_ROWS, recordOf } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const ROWS = 2_000;
let c: ReplicationCluster;
let ring: RebalancingRing;

/** Four nodes. The first three own everything. */
beforeEach(() => {
  c = new ReplicationCluster(["eu", "eu", "eu", "eu"]);
  ring = new RebalancingRing(c);
  ring.give([0, 1, 2]);
  for (const { trees } of c.nodes) while (trees.step(1_000));
});

/** A higher `counter` replaces the rows of a lower one. */
function fill(nodes: readonly number[], rows = ROWS, value = "v", counter = 1): void {
  const record = recordOf(hasher, counter, value);
  for (const node of nodes) {
    const { replica } = c.node(node).replication;
    for (let i = 0; i < rows; i++) replica.merge(c.key(`k${i}`), record);
    c.node(node).store.commit();
  }
}

/** Adds ascending keys between the others at the first three nodes, and returns how many there are then. */
function append(before: number, rows: number, record = recordOf(hasher, 1, "v")): number {
  for (const { replication, store } of c.nodes.slice(0, 3)) {
    for (let i = before; i < before + rows; i++)
      replication.replica.merge(c.key(`k4-${String(i).padStart(6, "0")}`), record);
    store.commit();
  }
  return before + rows;
}

function step(node: FakeNode, name: string): Promise<unknown> {
  return Promise.resolve(node.shardTransfer.workers.find((one) => one.name === name)?.step());
}

/** Node 3 takes the place of node 0. Returns whether it has copied. */
async function copy(): Promise<boolean> {
  ring.begin([1, 2, 3]);
  ring.adopt();
  await c.settle(step(c.node(3), "copier"), 600_000);
  return c.node(3).shardTransfer.worker.work().copied === ring.document.version;
}

async function move(): Promise<void> {
  await copy();
  ring.switch();
  ring.adopt();
  ring.end();
  ring.adopt();
}

const sent = (node: number, name: MessageName): number =>
  c.node(node).sent.filter(({ kind }) => kind === name).length;

const isCount = (fields: WireFields): boolean =>
  ROW_RUN.request.decode(fields, hasher, c.node(0).id).rowsMax === 0;

/** Lets `change` wrap the node's handler of a message. */
function intercept(
  node: FakeNode,
  name: MessageName,
  change: (
    fields: WireFields,
    handle: (fields: WireFields) => Promise<WireFields>,
  ) => Promise<WireFields>,
): void {
  const handler = node.handlers[name];
  node.handlers[name] = (fields, context) =>
    change(fields, async (changed) => (await handler?.(changed, context)) ?? []);
}

/** Calls `act` for every row that the node writes. */
function onWrite(node: FakeNode, act: () => void): void {
  node.store.observeRows({ changed: act, lost: () => undefined });
}

function withoutRuns(): void {
  for (const node of c.nodes) delete node.handlers.rowRun;
}

function withPagesOf(runRows: number): void {
  for (const { replication } of c.nodes) Object.assign(replication, { runRows });
}

describe("a new owner whose sources serve no runs", () => {
  beforeEach(withoutRuns);

  test("gets the records with the list, and asks for none by key", async () => {
    fill([0, 1, 2]);
    expect(await copy()).toBe(true);
    expect(c.node(3).store.rows.size).toBe(ROWS);
    expect(sent(3, "treePull")).toBe(0);
    expect(sent(3, "unitRows")).toBeLessThanOrEqual(24);
    // Only the first source sends them.
    const { keysCopied, bytesCopied } = c.node(3).shardTransfer.worker.work();
    expect(keysCopied).toBe(ROWS);
    expect(bytesCopied).toBeLessThan(ROWS * 150);
  });

  test("gets every row although each slice runs out of time, there and at the source", async () => {
    ring.give([0]);
    fill([0], 200);
    const slices = [0, 3].map((node) => {
      const { scheduler } = c.node(node).replication;
      const run = scheduler.run.bind(scheduler);
      const counted = { slices: 0 };
      scheduler.run = (work, slice) => {
        counted.slices++;
        return run(work, (rows) => slice(rows, () => true));
      };
      return counted;
    });
    expect(await copy()).toBe(true);
    expect(c.node(3).store.rows.size).toBe(200);
    for (const counted of slices) expect(counted.slices).toBeGreaterThanOrEqual(200);
  });
});

describe.each(["rowRun", "unitRows"] as const)(
  "a new owner that gets its rows by %s",
  (carrier) => {
    beforeEach(() => {
      if (carrier === "unitRows") withoutRuns();
    });

    test("asks for small pages while its sources have clients", async () => {
      fill([0, 1, 2]);
      c.node(3).replication.membership.hasClients = () => true;
      const asked = new Set<number>();
      for (const node of c.nodes) {
        intercept(node, carrier, (fields, handle) => {
          if (carrier === "unitRows")
            asked.add(SHARD_ROWS.request.decode(fields, hasher, node.id).bodiesMax);
          else if (!isCount(fields))
            asked.add(ROW_RUN.request.decode(fields, hasher, node.id).rowsMax);
          return handle(fields);
        });
      }
      expect(await copy()).toBe(true);
      expect(c.node(3).store.rows.size).toBe(ROWS);
      expect([...asked]).toEqual([SMALL_MESSAGE_ROWS]);
    });

    test("does not merge bodies that have outlived a message: their keys may have been reaped", async () => {
      fill([0, 1, 2], 1);
      for (const node of c.nodes) {
        intercept(node, carrier, async (fields, handle) => {
          const pages = await handle(fields);
          if (carrier === "rowRun" && isCount(fields)) return pages;
          await sleep(c.clock, MESSAGE_LIFE_MS + 1);
          for (const i of [0, 1, 2]) c.node(i).store.rows.clear();
          return pages;
        });
      }
      await copy();
      expect(c.node(3).store.rows.size).toBe(0);
    });

    test.each([
      ["rows", "v", 16 * COPY_ROW_BYTES, 16],
      ["bytes", "v".repeat(4 * COPY_ROW_BYTES), 16 * COPY_ROW_BYTES, 4],
    ])(
      "keeps to an operator's limit in %s, although it is idle",
      async (_, value, rate, perSecond) => {
        fill([0, 1, 2], 400, value);
        c.node(3).shardTransfer.worker.setCopyRate(rate);
        const copied = copy();
        const counted = sleep(c.clock, 10_000).then(() => c.node(3).store.rows.size);
        expect(await copied).toBe(true);
        // Each task of each source begins with one message.
        expect(await counted).toBeLessThanOrEqual(10 * perSecond + 12);
        expect(await counted).toBeGreaterThanOrEqual(8 * perSecond);
      },
    );

    test("reports progress after every slice, and only for rows that have arrived", async () => {
      ring.give([0]);
      fill([0]);
      const { shardTransfer, store, replication } = c.node(3);
      const seen = new Set<number>();
      let mostAhead = 0;
      onWrite(c.node(3), () => {
        replication.counters.gets++;
        const { shareCopied } = shardTransfer.worker.work();
        seen.add(shareCopied);
        mostAhead = Math.max(mostAhead, shareCopied - store.rows.size / ROWS);
      });
      expect(await copy()).toBe(true);
      expect(seen.size).toBeGreaterThan(ROWS / BUSY_SLICE_ROWS / 2);
      expect(mostAhead).toBeLessThan(0.05);
    });
  },
);

describe("a pass", () => {
  const PAGE = 50;
  const SOME = 12 * PAGE;
  /** The keys that node 3 has written, and those that sources have sent in runs. */
  let [written, served]: [string[], number] = [[], 0];

  /** `meanwhile` gets the number of each page that a source has read, before the page is sent. */
  function onPage(meanwhile: (page: number, source: FakeNode) => unknown): void {
    let pages = 0;
    for (const node of c.nodes) {
      intercept(node, "rowRun", async (fields, handle) => {
        const response = await handle(fields);
        served += ROW_RUN.response.decode(response, null, hasher, node.id).rows.length;
        if (!isCount(fields)) await meanwhile(++pages, node);
        return response;
      });
    }
  }

  function expectKeyOrder(): void {
    expect(written).toEqual(Array.from({ length: SOME }, (_, i) => `k${i}`).sort());
  }

  beforeEach(() => {
    withPagesOf(PAGE);
    fill([0, 1, 2], SOME);
    [written, served] = [[], 0];
    c.node(3).store.observeRows({
      changed: ({ text }) => written.push(text),
      lost: () => undefined,
    });
  });

  test("brings each row once and in key order, with four pages in flight", async () => {
    let [inFlight, most] = [0, 0];
    onPage(async () => {
      most = Math.max(most, ++inFlight);
      await sleep(c.clock, 200);
      inFlight--;
    });
    expect(await copy()).toBe(true);
    expectKeyOrder();
    expect([served, most, sent(3, "treePull")]).toEqual([SOME, 4, 0]);
  });

  test("beside appends that outrun it leaves out what its source writes meanwhile", async () => {
    let appended = 0;
    onPage((page) => {
      if (page <= 40) appended = append(appended, 2 * PAGE);
    });
    expect(await copy()).toBe(true);
    expect(served).toBeLessThanOrEqual(SOME);
    expect(written.filter((key) => !key.includes("-"))).toHaveLength(SOME);
  });

  test("repeats nothing if its requests overtake each other", async () => {
    let asked = 0;
    onPage(() => undefined);
    for (const node of c.nodes)
      intercept(node, "rowRun", (fields, handle) =>
        sleep(c.clock, 50 - 20 * (asked++ % 3)).then(() => handle(fields)),
      );
    expect(await copy()).toBe(true);
    expectKeyOrder();
    expect(served).toBe(SOME);
  });

  test("repeats only the pages in flight after a broken connection", async () => {
    onPage((page) => page === 8 && Promise.reject(new PeerError("timeout", "timeout", "Lost")));
    expect(await copy()).toBe(true);
    expectKeyOrder();
    expect(served).toBe(SOME + 4 * PAGE);
  });

  test.each([
    ["resumes", null],
    ["starts over with another database at the source", 0],
    ["starts over with another database here", 3],
  ])("after a long partition, %s", async (_, renewed) => {
    onPage((page) => {
      if (page === 8) c.drop = () => "refuse";
    });
    expect(await copy()).toBe(false);
    c.drop = () => "deliver";
    const left = SOME - written.length;
    served = 0;
    if (renewed !== null)
      Object.assign(c.node(renewed).store, { databaseId: c.node(1).store.databaseId });
    await c.settle(step(c.node(3), "copier"), 600_000);
    expectKeyOrder();
    if (renewed === null) expect(served).toBe(left);
    else expect(served).toBeGreaterThanOrEqual(SOME);
  });

  test("goes on under a layout that has moved no shard", async () => {
    onPage((page) => {
      if (page !== 3) return;
      ring.decideOther({});
      ring.adopt();
    });
    await copy();
    expectKeyOrder();
    expect(served).toBeLessThanOrEqual(SOME + 4 * PAGE);
  });

  test("waits for a source that is overloaded", async () => {
    const untilMs = c.clock.monotonicMs() + 1_000;
    for (const node of c.nodes)
      intercept(node, "rowRun", (fields, handle) => {
        if (c.clock.monotonicMs() >= untilMs) return handle(fields);
        throw new PeerError("refused", "overloaded", "Too many");
      });
    expect(await copy()).toBe(true);
    expectKeyOrder();
  });

  test("reads ahead the bodies that lie outside their rows, and no others", async () => {
    fill([0, 1, 2], 3, "v".repeat(4_000), 2);
    const { readAhead } = Object.assign(new HeldPages(c.clock), { isHolding: false });
    const fetched = new Set<string | undefined>();
    readAhead.rows = async (items, _use, keyOf) => {
      for (const item of items) fetched.add(keyOf(item)?.text);
    };
    c.node(0).store.readAhead = readAhead;
    expect(await copy()).toBe(true);
    expectKeyOrder();
    expect([...fetched]).toEqual(["k0", "k1", "k2"]);
  });

  test("ends with its round", async () => {
    onPage((page) => {
      if (page !== 3) return;
      ring.giveUp();
      ring.adopt();
    });
    expect(await copy()).toBe(false);
    expect(served).toBeLessThan(SOME / 2);
  });

  test("is no proof: rows that key order hides at the sources arrive in ring order", async () => {
    for (const { store, trees } of c.nodes.slice(0, 3)) {
      const scanHeads = store.scanHeads.bind(store);
      store.scanHeads = (request) => scanHeads({ ...request, end: c.key("k5").bytes });
      trees.startScrub();
      while (trees.step(1_000));
    }
    onPage(() => undefined);
    expect(await copy()).toBe(true);
    expect(served).toBeLessThan(SOME);
    expect(written).toHaveLength(SOME);
  });

  test("of each receiver has another source", async () => {
    c.node(2).store.remove([...c.node(2).store.rows.values()]);
    ring.give([0, 1]);
    ring.begin([2, 3]);
    ring.adopt();
    const sources = new Set<FakeNode>();
    onPage((_, source) => sources.add(source));
    for (const node of [2, 3]) await c.settle(step(c.node(node), "copier"), 600_000);
    expect([sources.size, served]).toEqual([2, 2 * SOME]);
  });
});

describe("orphaned rows", () => {
  /** Returns the largest commit. */
  async function handOver(meanwhile: () => void = () => undefined): Promise<number> {
    const { store } = c.node(0);
    const remove = store.remove.bind(store);
    let most = 0;
    store.remove = (rows) => {
      meanwhile();
      most = Math.max(most, rows.length);
      return remove(rows);
    };
    meanwhile();
    await c.settle(step(c.node(0), "left-overs"), 600_000);
    return most;
  }

  beforeEach(async () => {
    fill([0, 1, 2]);
    await move();
  });

  test("are checked in small messages while their owners have clients", async () => {
    c.node(0).replication.membership.hasClients = () => true;
    await handOver();
    expect(c.node(0).store.rows.size).toBe(0);
    expect(sent(0, "manyHeldRows")).toBe(3 * Math.ceil(ROWS / SMALL_MESSAGE_ROWS));
  });

  test("are checked in a few messages and dropped in large commits on an idle node", async () => {
    expect(await handOver()).toBe(IDLE_SLICE_ROWS);
    expect(c.node(0).store.rows.size).toBe(0);
    expect(c.node(0).sent.length).toBeLessThanOrEqual(9);
  });

  test("wait while another round is under way, and go after it", async () => {
    c.node(0).store.isTight = false;
    ring.begin([1, 2]);
    ring.adopt();
    await handOver();
    expect(c.node(0).store.rows.size).toBe(ROWS);
    ring.giveUp();
    ring.adopt();
    await handOver();
    expect(c.node(0).store.rows.size).toBe(0);
  });

  test.each(["is full", "gets a shard"])("do not wait on a node that %s", async (reason) => {
    const isFull = reason === "is full";
    const next = (isFull ? [1, 2] : [0, 1, 2]).map((index) => c.node(index).id);
    const moving = { default: new Map([[0 as PartitionId, next]]) };
    c.node(0).store.isTight = isFull;
    ring.decide(begunRound(ring.document, moving, "a".repeat(64)));
    ring.adopt();
    await handOver();
    expect(c.node(0).shardTransfer.worker.work().orphanedRows).toBe(0);
  });

  test("are read in key order", async () => {
    c.node(0).store.scanPositions = () => {
      throw new Error("A scan in ring order");
    };
    await handOver();
    expect(c.node(0).store.rows.size).toBe(0);
  });

  test("are all dropped in one pass, although a layout that moves no shard comes between", async () => {
    withPagesOf(200);
    let commits = 0;
    await handOver(() => {
      if (++commits !== 2) return;
      ring.decideOther({});
      ring.adopt();
    });
    expect(c.node(0).store.rows.size).toBe(0);
  });

  test("are dropped in small commits while there are clients", async () => {
    expect(await handOver(() => void c.node(0).replication.counters.gets++)).toBe(BUSY_SLICE_ROWS);
    expect(c.node(0).store.rows.size).toBe(0);
  });

  test("reach the owners that lack them", async () => {
    fill([0], ROWS, "newer", 2);
    await handOver();
    expect(c.node(0).store.rows.size).toBe(0);
    for (const i of [1, 2, 3]) expect(rowsAt(i, 2)).toBe(ROWS);
  });

  test("are compared as a run, and only those that differ are looked up", async () => {
    const { store, handlers, replication } = c.node(1);
    const keys = Array.from({ length: ROWS }, (_, i) => `k${i}`).sort();
    const keyAt = (at: number) => c.key(keys[at] as string);
    const head = (counter: number) => encodeHead(recordOf(hasher, counter, "v"));
    const flat = keys.slice(0, 600).flatMap((key, at) => [1, key, head(at === 7 ? 2 : 1)]);
    store.rows.delete(keyAt(100).id);
    store.unreadable.add(keyAt(200).id);
    replication.replica.merge(keyAt(300), recordOf(hasher, 2, "newer"));
    replication.replica.merge(c.key(`${keys[400]}-new`), recordOf(hasher, 1, "v"));
    store.commit();
    const [peek, lookedUp] = [store.peek.bind(store), [] as number[]];
    store.peek = (key) => {
      lookedUp.push(keys.indexOf(key.text));
      return peek(key);
    };
    const context = { from: c.node(0).id, timeoutMs: 1_000, diesMs: MESSAGE_LIFE_MS };
    const response = handlers.manyHeldRows?.([ring.document.version, flat], context);
    expect(await c.settle(Promise.resolve(response))).toEqual([7, 100, 200]);
    expect(lookedUp).toEqual([7, 100, 200, 300]);
  });

  test("are not confirmed by an owner whose shards move while it checks them", async () => {
    const rows = Array.from({ length: 600 }, (_, i) => c.node(1).store.rows.get(c.key(`k${i}`).id));
    const flat = rows.flatMap((row) => (row ? [1, row.key.text, encodeHead(row.record)] : []));
    const context = { from: c.node(0).id, timeoutMs: 1_000, diesMs: MESSAGE_LIFE_MS };
    const response = c.node(1).handlers.manyHeldRows?.([ring.document.version, flat], context);
    ring.begin([0, 2, 3]);
    ring.adopt();
    expect(await c.failure(response)).toMatchObject({ code: "not_ready" });
  });
});

/** How many of the node's rows have that counter. */
function rowsAt(node: number, counter: number): number {
  const rows = [...c.node(node).store.rows.values()];
  return rows.filter(({ record }) => record.context[0]?.counter === counter).length;
}

test("a node that has lost its disk fetches whole shards, and reads no key", async () => {
  fill([1, 2]);
  const { replication, antiEntropy, store } = c.node(0);
  replication.rebuild.begin();
  const pullAll = antiEntropy.pullAll.bind(antiEntropy);
  await c.settle(recoveryWorker(replication, undefined, undefined, pullAll).step());
  expect([replication.rebuild.any, store.rows.size]).toEqual([false, ROWS]);
  expect(sent(0, "read") + sent(0, "treePull")).toBe(0);
});

test.each([
  ["no scan, if it began empty", false, () => undefined],
  ["a scan of a peer that refuses to count its rows", true, withoutRuns],
  [
    "a scan of a peer with rows outside its shards",
    true,
    () => {
      new RebalancingRing(c).give([0, 1, 2]);
      c.node(1).store.usage = () => ({ rows: 300, bytes: 0 });
    },
  ],
  ["a scan, if it has lost rows since", true, () => c.node(0).replication.rebuild.begin()],
])("a rebuild hears both other owners, and needs %s", async (_, scans, prepare) => {
  c = new ReplicationCluster(["eu", "eu", "eu"], 3, { rebuilding: [0] });
  for (const { trees } of c.nodes) while (trees.step(1_000));
  fill([1, 2], 200);
  for (const i of [1, 2])
    c.node(i).replication.replica.merge(c.key(`only${i}`), recordOf(hasher, 1, "v"));
  prepare();
  const { replication, antiEntropy, store } = c.node(0);
  const pullAll = antiEntropy.pullAll.bind(antiEntropy);
  await c.settle(recoveryWorker(replication, undefined, undefined, pullAll).step());
  expect([replication.rebuild.any, store.rows.size, sent(0, "scan") > 0]).toEqual([
    false,
    202,
    scans,
  ]);
});

test("the scan of a rebuild ends beside appends that outrun it, and brings every old key", async () => {
  fill([1, 2], 1_200);
  const { replication, store } = c.node(0);
  replication.rebuild.begin();
  let appended = 0;
  let pages = 0;
  intercept(c.node(1), "scan", (fields, handle) => {
    const old = recordOf(hasher, 1, "v");
    const siblings = old.siblings.map((one) => ({
      ...one,
      stamp: c.node(1).replication.clock.stampAfter(),
    }));
    if (++pages <= 10) appended = append(appended, LIST_LIMIT_MAX + 100, { ...old, siblings });
    return handle(fields);
  });
  await c.settle(
    recoveryWorker(replication, undefined, undefined, async () => "pulled").step(),
    600_000,
  );
  expect([replication.rebuild.any, store.rows.size]).toEqual([false, 1_200 + appended]);
  expect(pages).toBeLessThan(10);
});

test("a scan in key order alone does not end a rebuild", async () => {
  fill([1, 2], 10);
  const { replication, antiEntropy } = c.node(0);
  replication.rebuild.begin();
  const worker = recoveryWorker(replication, undefined, undefined, (peer) =>
    antiEntropy.pullAll(peer),
  );
  c.drop = (_from, _to, kind) => (kind === "unitRows" ? "refuse" : "deliver");
  await c.settle(worker.step());
  expect(replication.rebuild.any).toBe(true);
  c.drop = () => "deliver";
  await c.settle(worker.step());
  expect(replication.rebuild.any).toBe(false);
});

describe("after an absence", () => {
  beforeEach(() => withPagesOf(200));

  const round = (from: number, to: number) =>
    c.settle(c.node(from).antiEntropy.roundWith(c.node(to).id, ring.layout));

  test("a node fetches whole shards instead of comparing their rows", async () => {
    fill([1, 2]);
    expect(await round(0, 1)).toBe(ROWS);
    expect(sent(0, "treeRows") + sent(0, "treePull")).toBe(0);
    expect(sent(0, "rowRun")).toBeGreaterThan(1);
  });

  test("a small difference is repaired without a pass", async () => {
    fill([0, 1, 2]);
    fill([1, 2], 40, "newer", 2);
    expect([await round(0, 1), sent(0, "rowRun")]).toEqual([40, 0]);
  });

  test("it does the same for overwritten rows", async () => {
    fill([0, 1, 2]);
    fill([1, 2], ROWS, "newer", 2);
    expect(await round(0, 1)).toBe(ROWS);
    expect([rowsAt(0, 2), sent(0, "treeRows")]).toEqual([ROWS, 0]);
  });

  test("a peer that is ahead leaves it one round to fetch, and then pushes", async () => {
    fill([1, 2]);
    expect(await round(1, 0)).toBe(0);
    expect(await round(1, 0)).toBe(ROWS);
    expect([c.node(0).store.rows.size, sent(1, "rowRun")]).toEqual([ROWS, 0]);
  });

  test("it catches up with a peer that refuses to list its shards", async () => {
    fill([1, 2]);
    delete c.node(1).handlers.unitRows;
    withoutRuns();
    expect([await round(0, 1), await round(0, 1)]).toEqual([0, ROWS]);
  });
});
