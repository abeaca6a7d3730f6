/** What the owners, a list and a backup make of the rows that a dead coordinator has left. */
import { afterEach, describe, expect, test } from "bun:test";
import { valueSiblingOf } from "../../../../src/core/atomic/columns.ts";
import type { KeyOperation, Step } from "../../../../src/core/atomic/steps.ts";
import { utf8Decode } from "../../../../src/core/base/bytes.ts";
import {
  INTENT_SWEEP_MIN_MS,
  MESSAGE_LIFE_MS,
  REQUEST_TIMEOUT_DEFAULT_MS,
  REQUEST_TIMEOUT_MAX_MS,
} from "../../../../src/core/base/limits.ts";
import type { Attempt } from "../../../../src/core/intents/attempt.ts";
import { isPending } from "../../../../src/core/intents/pending-rows.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import { type RunningWorker, sleep, startWorker } from "../../../../src/env/worker.ts";
import { backupPage } from "../../../../src/replication/backup/backup-page.ts";
import { incrementPage } from "../../../../src/replication/backup/increment-page.ts";
import type { BackupPageOutcome } from "../../../../src/replication/backup/merge-page.ts";
import { IntentSweeper } from "../../../../src/replication/transactions/intent-sweeper.ts";
import { AtomicKey, putOf } from "../../../support/atomic-key.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";
import { TransactionCluster } from "../../../support/transaction-cluster.ts";
import {
  attemptOf,
  commitOf,
  finishOf,
  lockOf,
  operationOf,
} from "../../../support/transaction-steps.ts";

let c: ReplicationCluster;
let running: RunningWorker[] = [];
afterEach(() => c.settle(Promise.all(running.splice(0).map((worker) => worker.stop()))));

function create(hasTransactions = true): Attempt {
  const kind = { kind: "atomic", ...(hasTransactions && { transactions: true as const }) } as const;
  c = new ReplicationCluster(["eu", "eu", "eu"], 3, { kind });
  return attemptOf("attempt", { primary: "a", stamp: Math.floor(c.clock.wallMs()) });
}

function put(text: string): KeyOperation {
  return operationOf(putOf(text));
}

function startSweepers(rowsMax?: number, nodes = c.nodes): IntentSweeper[] {
  const sweepers = nodes.map(({ replication: r, coordinator }) => {
    const { intents } = coordinator.atomic;
    return new IntentSweeper({ r, intents, isStopping: () => false, ...(rowsMax && { rowsMax }) });
  });
  const { logger } = c.node(0).replication.env;
  const workers = sweepers.flatMap((sweeper) => sweeper.workers);
  running = workers.map((worker) => startWorker(c.clock, logger, worker, 0));
  return sweepers;
}

function pass(ms: number): Promise<void> {
  return c.clock.run(c.clock.monotonicMs() + ms);
}

async function send<S extends Step>(text: string, step: S) {
  const budget = { dueMs: c.clock.monotonicMs() + 1_000 };
  const outcome = await c.settle(
    c.node(0).coordinator.atomic.intents.send(c.key(text), step, budget),
  );
  if (outcome.status !== "decided") throw new Error(outcome.status);
  await pass(5);
  return outcome.result;
}

/** Locks `b`, and commits at `a`. */
async function commit(attempt: Attempt): Promise<void> {
  const held = await send("b", lockOf(attempt, put("new b")));
  const revision = held.status === "held" ? held.revision : 0;
  await send("a", commitOf(attempt, put("new a"), { keys: ["b"], revision }));
}

/** Leaves a step on one owner, as a round does that reaches no other. */
async function lose(text: string, step: Step, at: number): Promise<void> {
  const lost = new AtomicKey(Math.floor(c.clock.wallMs()) + 1);
  lost.row = rowAt(at, text);
  lost.run(step);
  c.node(at).replication.replica.merge(c.key(text), lost.row as CausalRecord);
  await pass(5);
}

function rowAt(at: number, text: string): CausalRecord | null {
  const stored = c.node(at).store.peek(c.key(text));
  return stored.state === "record" ? stored.record : null;
}

/** What the owners' rows hold, each state once. It sends nothing, because a get would finish a key. */
function held(text: string): string[] {
  const states = c.nodes.map((_, at) => {
    const row = rowAt(at, text);
    const sibling = valueSiblingOf(row);
    const value = sibling?.deleted === false ? utf8Decode(sibling.value as Uint8Array) : "absent";
    return isPending(row) ? `${value}, pending` : value;
  });
  return [...new Set(states)];
}

describe("the owners", () => {
  test.each(["before", "after"])("finish a commit from %s their start", async (when) => {
    const attempt = create();
    if (when === "before") await commit(attempt);
    startSweepers();
    await pass(2_000);
    if (when === "after") await commit(attempt);
    await pass(INTENT_SWEEP_MIN_MS + 3_000);
    expect([held("a"), held("b")]).toEqual([["new a"], ["new b"]]);
  });

  test("abort an attempt that has only locked, so that its late commit is refused", async () => {
    const attempt = create();
    startSweepers();
    await send("b", lockOf(attempt, put("new b")));
    await pass(INTENT_SWEEP_MIN_MS + 5_000);
    expect(held("b")).toEqual(["absent"]);
    expect(await send("a", commitOf(attempt, put("new a"), { keys: ["b"] }))).toMatchObject({
      status: "aborted",
    });
    const swept = c.nodes.map(({ replication }) => replication.counters.intentsSwept);
    expect(swept.toSorted()).toEqual([0, 0, 1]);
  });

  test("abort an attempt although a sweep is shorter than the wait for its progress", async () => {
    const attempt = create();
    const { replication, coordinator } = c.node(0);
    const r = { ...replication, lifeMs: 400 };
    const { intents } = coordinator.atomic;
    const { workers } = new IntentSweeper({ r, intents, isStopping: () => false });
    running = workers.map((worker) => startWorker(c.clock, r.env.logger, worker, 0));
    await send("b", lockOf(attempt, put("new b")));
    await pass(10_000);
    expect(held("b")).toEqual(["absent"]);
  });

  test("leave an attempt alone while it makes progress", async () => {
    const attempt = create();
    startSweepers();
    for (let progress = 0; progress < 30; progress++) {
      await send("b", lockOf(attempt, put("new b"), progress));
      await pass(300);
    }
    expect(await send("a", commitOf(attempt, put("a"), { keys: ["b"] }))).toMatchObject({
      status: "committed",
    });
  });

  test("take no term while the coordinator's default timeout lasts", async () => {
    const attempt = create();
    startSweepers();
    await send("b", lockOf(attempt, put("new b")));
    const rounds = () => c.nodes.map(({ replication }) => replication.counters.atomicWrites);
    const before = rounds();
    await pass(REQUEST_TIMEOUT_DEFAULT_MS - 100);
    expect(rounds()).toEqual(before);
  });

  test("leave a live coordinator alone whose timeout is longer than their patience", async () => {
    const cluster = new TransactionCluster();
    c = cluster;
    startSweepers();
    cluster.intercept(0, async (step, _key, run) => {
      if (step === "commit") await sleep(c.clock, 3 * INTENT_SWEEP_MIN_MS);
      return await run();
    });
    const operations = [cluster.add("a", 1), cluster.add("b", 1)];
    const outcome = await cluster.transact(0, operations, { timeoutMs: REQUEST_TIMEOUT_MAX_MS });
    expect([outcome.status, cluster.total("transactionRestarts")]).toEqual(["committed", 0]);
    const prepares = c.nodes.map(({ replication }) => replication.counters.atomicPrepares);
    expect(prepares).toEqual([2, 0, 0]);
  });

  test.each([0, 1, 2])("clear an intent that was merged into node %d alone", async (at) => {
    const attempt = create();
    startSweepers();
    await pass(2_000);
    await lose("b", lockOf(attempt, put("new b")), at);
    await pass(INTENT_SWEEP_MIN_MS + 9_000);
    expect(held("b")).toEqual(["absent"]);
  });

  test("find the rows that were too many to remember", async () => {
    const attempt = create();
    const [sweeper] = startSweepers(2, [c.node(0)]);
    await pass(2_000);
    const keys = ["k1", "k2", "k3", "k4", "k5", "k6"];
    for (const key of keys) await send(key, lockOf(attempt, put("v")));
    expect(sweeper?.collect()[0]).toMatchObject({ value: 2 });
    await pass(30_000);
    expect(keys.flatMap(held)).toEqual(keys.map(() => "absent"));
  });

  test("sweep an intent again whose removal was rolled back", async () => {
    const attempt = create();
    const [sweeper] = startSweepers(undefined, [c.node(0)]);
    await pass(2_000);
    await send("b", lockOf(attempt, put("new b")));
    const dropped = new AtomicKey(Math.floor(c.clock.wallMs()) + 1);
    dropped.row = rowAt(0, "b");
    dropped.run(finishOf(attempt));
    c.node(0).store.write(c.key("b"), dropped.row as CausalRecord, null);
    expect(sweeper?.collect()[0]).toMatchObject({ value: 0 });
    c.node(0).store.rollback();
    await pass(10_000);
    expect(held("b")).toEqual(["absent"]);
  });

  test("report an intent that they cannot resolve, and resolve it once they can", async () => {
    const attempt = create();
    const sweepers = startSweepers();
    const stalled = () => sweepers.map(({ stalledIntents }) => stalledIntents);
    await send("b", lockOf(attempt, put("new b")));
    c.drop = () => "refuse";
    await pass(MESSAGE_LIFE_MS - 1_000);
    expect(stalled()).toEqual([0, 0, 0]);
    await pass(5_000);
    expect(stalled()).toEqual([1, 1, 1]);
    c.drop = () => "deliver";
    await pass(8_000);
    expect([stalled(), held("b")]).toEqual([[0, 0, 0], ["absent"]]);
  });

  test("read no row of a namespace without transactions", async () => {
    create(false);
    await c.put(0, "a", "v");
    let scans = 0;
    c.node(0).store.scanHeads = () => ({ rows: [], sequence: scans++ });
    startSweepers();
    await pass(5_000);
    expect(scans).toBe(0);
  });
});

/** Leaves a commit at `a` that only the third node has, and makes sure that it loses. */
async function loseCommit(attempt: Attempt): Promise<void> {
  await c.put(0, "a", "old a");
  await send("b", lockOf(attempt, put("new b")));
  await lose("a", commitOf(attempt, put("uncommitted"), { keys: ["b"] }), 2);
  c.drop = (from, to, kind) => {
    const isCut = kind === "vote" && [from, to].includes(c.node(2).id);
    return isCut ? "refuse" : "deliver";
  };
}

test("a list shows neither a commit that has lost its round, nor an intent", async () => {
  await loseCommit(create());
  const range = { start: new Uint8Array(0), end: null, reverse: false, limit: 10 };
  const rest = { conflict: "latest", timeoutMs: 5_000, session: null, level: "all" } as const;
  const listed = c.node(0).coordinator.list({ namespace: c.namespace, ...range, ...rest });
  expect(await c.settle(listed)).toMatchObject({
    keys: [{ name: "a", valueBytes: "old a".length }],
  });
});

describe.each(["full", "incremental"])("a backup that is %s", (kind) => {
  async function backedUp(): Promise<Record<string, string>> {
    const { replication, backupRuns } = c.node(0);
    const values: Record<string, string> = {};
    let cursor: string | null = null;
    do {
      const page: BackupPageOutcome = await c.settle(
        kind === "full"
          ? backupPage(replication, backupRuns, cursor)
          : incrementPage(replication, {}, cursor),
      );
      if (page.status !== "ok") throw new Error(page.status);
      for (const { entry, values: held } of page.entries) {
        if (!entry.siblings[0]?.deleted) values[entry.key] = utf8Decode(held[0] as Uint8Array);
      }
      cursor = page.cursor;
    } while (cursor !== null);
    return values;
  }

  test("has all of a commit whose coordinator died before it began", async () => {
    await commit(create());
    expect(await backedUp()).toEqual({ a: "new a", b: "new b" });
  });

  test("has neither a commit that has lost its round, nor an intent", async () => {
    await loseCommit(create());
    expect(await backedUp()).toEqual({ a: "old a" });
  });

  test("waits while no get can tell whether a commit has won", async () => {
    await loseCommit(create());
    c.drop = (_from, _to, message) => (message === "vote" ? "refuse" : "deliver");
    await expect(backedUp()).rejects.toThrow("busy");
  });

  test("has the value under an intent if no get can decide", async () => {
    const attempt = create();
    await c.put(0, "b", "old b");
    await send("b", lockOf(attempt, put("new b")));
    c.drop = (_from, _to, message) => (message === "vote" ? "refuse" : "deliver");
    expect(await backedUp()).toEqual({ b: "old b" });
  });
});
