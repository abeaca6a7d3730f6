/** Watchers that are slow but make progress, with the real client and whole nodes in virtual time. */
import { afterEach, expect, test } from "bun:test";
import { createClient } from "../../../../src/client/client.ts";
import type { ClientWorld } from "../../../../src/client/contract/http.ts";
import { sleep } from "../../../../src/env/worker.ts";
import type { NodeOptions } from "../../../../src/node.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";
import type { NodeClock } from "../../../support/virtual-clock.ts";
import { WatchCluster } from "../../../support/watch-cluster.ts";

/** The state then takes some five seconds for each thousand keys. */
const ROUND_TRIP_MS = 400;
/** Longer than a page or a read may take, and than three beats of a second. */
const STALL_MS = 4_000;

let c: WatchCluster;
let clocks: NodeClock[];
let stop: AbortController;
/** The live keys. */
let stored: Set<string>;

afterEach(async () => {
  stop.abort();
  c.nodes.silent.clear();
  await c.stop();
});

const keyOf = (at: number): string => `k${String(at).padStart(4, "0")}`;

/** Three nodes whose timers can stall. Of each four keys, one is deleted and one has expired. */
async function start(count: number): Promise<void> {
  clocks = [];
  stop = new AbortController();
  const adjust = (options: NodeOptions): NodeOptions => {
    const clock = (options.env.clock as DistantCluster["clock"]).clockFor();
    clocks.push(clock);
    return { ...options, env: { ...options.env, clock } };
  };
  c = new WatchCluster(await DistantCluster.start(["eu", "us", "ap"], ROUND_TRIP_MS, {}, adjust));
  const keys = Array.from({ length: count }, (_, at) => keyOf(at));
  const quarter = (which: number): string[] => keys.filter((_, at) => at % 4 === which);
  const put = { op: "put", value: "dg==" };
  for (const [which, op] of [put, put, put, { ...put, ttl: 2 }].entries()) {
    await c.nodes.batch(quarter(which).map((key) => ({ ...op, key })));
  }
  await c.nodes.batch(quarter(2).map((key) => ({ op: "delete", key })));
  stored = new Set([...quarter(0), ...quarter(1)]);
  await c.pass(8_000);
}

class Watcher {
  keys = new Set<string>();
  resets = 0;
  puts = 0;
  marks = 0;
  readonly errors: string[] = [];

  constructor(at: number) {
    const { clock, live } = c.nodes;
    const world: ClientWorld = {
      fetch: async (url, init) => await c.node(at).fetch(new Request(url, init)),
      nowMs: () => clock.monotonicMs(),
      sleep: (delayMs) => sleep(clock, delayMs),
      timeout: () => new AbortController().signal,
      chance: () => 0.5,
    };
    void this.#follow(createClient({ endpoints: [live.url], world }));
  }

  async #follow(client: ReturnType<typeof createClient>): Promise<void> {
    const options = { state: true, omitDeleted: true, beat: 1, retries: 1_000 };
    const onRetry = (error: Error): void => void this.errors.push(error.message);
    for await (const event of client.watch({ ...options, onRetry, signal: stop.signal })) {
      if (event.type === "sync") this.marks++;
      else if (event.type === "delete") this.keys.delete(event.key);
      else if (event.type === "put") {
        this.puts++;
        this.keys.add(event.key);
      } else {
        this.resets++;
        this.keys = new Set();
      }
    }
  }
}

/** The node's timers stand still, and messages to and from it vanish. */
async function stall(nodes: readonly number[], forMs = STALL_MS): Promise<void> {
  for (const at of nodes) {
    clocks[at]?.stall(forMs);
    c.nodes.silent.add(at);
  }
  await c.pass(forMs);
  for (const at of nodes) c.nodes.silent.delete(at);
}

/** Lets the nodes work for `workMs` between stalls. Each watcher must get its first mark without starting over. */
async function overload(
  watchers: readonly Watcher[],
  nodes: readonly number[],
  workMs = 3_000,
): Promise<void> {
  for (let round = 0; round < 15 && watchers.some(({ marks }) => marks === 0); round++) {
    await c.pass(workMs);
    await stall(nodes);
  }
  for (const { marks, resets, errors } of watchers) {
    expect({ hasMark: marks > 0, resets }, errors.join("\n")).toEqual({ hasMark: true, resets: 1 });
  }
}

async function expectExact(watchers: readonly Watcher[]): Promise<void> {
  await c.pass(10_000);
  for (const { keys } of watchers) expect(keys).toEqual(stored);
}

// Regression: a node began its pass anew after each page or read that timed out, and ended the watch after 10 s.
test("a state goes on where it stood when its sources stall", async () => {
  await start(1_000);
  const watcher = new Watcher(0);
  await overload([watcher], [1, 2]);
  expect(watcher.puts).toBeLessThan(1.5 * stored.size);
  await expectExact([watcher]);
});

// Regression: the client left after three silent beats, and with that lost all of the state.
test("a state goes on where it stood when the serving node stalls", async () => {
  await start(1_000);
  const watcher = new Watcher(0);
  await overload([watcher], [0]);
  await expectExact([watcher]);
});

test("a state whose majority is gone for good ends, so that its reader tries another node", async () => {
  await start(600);
  const watcher = new Watcher(0);
  await c.nodes.clock.runUntil(() => watcher.puts > 0, 10_000, "the first keys");
  c.nodes.silent.add(0);
  await c.nodes.clock.runUntil(() => watcher.errors.length > 0, 40_000, "the end");
  expect([watcher.marks, watcher.errors[0]]).toEqual([0, expect.stringContaining("no progress")]);
});

test("watchers get one state each beside writes, expiries, stalls, a pause and a kill", async () => {
  await start(2_000);
  const watchers = [new Watcher(0), new Watcher(0)];
  await c.pass(1_500);
  c.nodes.silent.add(2);
  await c.nodes.batch([
    { op: "delete", key: keyOf(0) },
    { op: "delete", key: keyOf(1_996) },
    { op: "put", key: keyOf(1), value: "dg==", ttl: 3 },
    { op: "put", key: keyOf(1_998), value: "dg==" },
  ]);
  for (const at of [0, 1, 1_996]) stored.delete(keyOf(at));
  stored.add(keyOf(1_998));
  await c.pass(STALL_MS);
  // The pass has gone on without node 2, and now loses one of the two that it has left.
  c.nodes.silent.delete(2);
  c.nodes.silent.add(1);
  await overload(watchers, [0], 6_000);
  await expectExact(watchers);
});
