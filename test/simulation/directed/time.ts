/** Schedules about late copies, waiting TTLs and the agreed time (docs/internals/time.md). */
import { CLOCK_SAMPLE_LIFE_MS } from "../../../src/cluster/time/time-limits.ts";
import type { KeyRequest } from "../../support/linearizability.ts";
import type { SimOptions } from "../options.ts";
import { STRICT_READ } from "../terms.ts";
import {
  ATOMIC_WORLD,
  begin,
  COUNTER_WORLD,
  KINDS,
  makePatient,
  REAPING_WORLD,
  reap,
  votes,
} from "./atomic.ts";
import { A, B, C, type Schedule, WORKLOAD, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";
import type { Rule } from "./traffic.ts";

const HOUR_MS = 3_600_000;
const ADD: KeyRequest = { op: "add", by: 1 };
const THREE: Partial<SimOptions> = { nodes: 3 };

/** Sends a dated write, and a copy of it after `meanwhile`. */
async function copyLate(
  stage: Stage,
  request: KeyRequest,
  issuedAheadMs: number,
  meanwhile: () => Promise<unknown>,
): Promise<void> {
  await begin(stage);
  const repeat = await stage.writeRepeatably(A, request, issuedAheadMs);
  await meanwhile();
  repeat();
  await stage.allow(undefined, 500);
  await stage.beginRead(A)();
}

function deafen(stage: Stage, node: number): Rule {
  return stage.traffic.lose(({ kind, from }) => kind === "gossip" && from === node);
}

/** A starts with a wrong clock, and Z is its only live peer. */
async function restartWrong(stage: Stage, byMs: number): Promise<void> {
  const { traffic, world } = stage;
  traffic.lose(({ kind }) => kind === "pass");
  world.crash(B);
  world.crash(A);
  world.node(A).jump(byMs);
  world.boot(A);
  await stage.allow(undefined, 5_000);
}

/** A value that lives for an hour must survive a clock that is two hours wrong, whichever node writes or reads it. */
async function besideDeadPeer(stage: Stage): Promise<void> {
  await stage.write([Z, A, B], STRICT_READ, "put", { ttlSeconds: 3_600 });
  await restartWrong(stage, 2 * HOUR_MS);
  await stage.read([A, Z]);
  await restartWrong(stage, -4 * HOUR_MS);
  await stage.write([A, Z], STRICT_READ, "put", { ttlSeconds: 3_600 });
  await stage.read([Z, A]);
}

/** Another key has a stamp that is 50 s ahead, and is written again while a TTL of 30 s runs. */
async function meetFutureStamp(stage: Stage): Promise<void> {
  const { nodes, ledger } = stage.world;
  const other = { key: ledger.key("key-1") };
  for (const node of nodes) node.jump(50_000);
  await stage.allow();
  await stage.write([A, Z, B], STRICT_READ, "put", other);
  for (const { index } of nodes) stage.world.crash(index);
  for (const node of nodes) {
    node.jump(-50_000);
    stage.world.boot(node.index);
  }
  await stage.allow();
  await stage.write([A, Z, B], STRICT_READ, "put", { ttlSeconds: 30 });
  await stage.write([A, Z, B], STRICT_READ, "put", other);
  await stage.read([A, Z, B]);
}

export const TIME_SCHEDULES = [
  {
    // The receipt has expired, and the key was written since.
    name: "copy-after-receipt",
    owners: null,
    world: { ...REAPING_WORLD, reaping: null },
    play: (stage) =>
      copyLate(stage, ADD, 0, async () => {
        await stage.allow();
        await stage.write([A]);
      }),
  },
  {
    // The same, from a client whose clock is an hour ahead.
    name: "copy-from-fast-clock",
    owners: null,
    world: { ...REAPING_WORLD, reaping: null },
    play: (stage) => copyLate(stage, ADD, HOUR_MS, () => stage.allow()),
  },
  {
    // The ledger held a taken value, so the reaper has removed it.
    name: "copy-after-sweep",
    owners: null,
    world: REAPING_WORLD,
    play: (stage) =>
      copyLate(stage, { op: "take" }, 0, async () => {
        await stage.write([A]);
        await stage.allow(undefined, 12_000);
      }),
  },
  {
    name: "copy-after-reap",
    owners: null,
    world: REAPING_WORLD,
    play: (stage) => copyLate(stage, ADD, 0, () => reap(stage)),
  },
  {
    // Ten requests for a lock with a lease of a second take three seconds from B to A.
    name: "ttl-waits",
    owners: [A],
    world: { ...ATOMIC_WORLD, ...THREE },
    async play(stage) {
      await stage.write([A], STRICT_READ, "delete");
      const slow = stage.traffic.hold(({ kind }) => kind === "pass");
      const tries = Array.from({ length: 10 }, (_, index) =>
        stage.beginAtomic(B, { op: "put", value: `holder ${index}`, condition: "absent" }, 1),
      );
      await stage.allow(undefined, 3_000);
      slow.lift();
      for (const answered of tries) await answered();
    },
  },
  {
    name: "atomic-beside-dead-peer",
    owners: [Z, A, B],
    world: { ...ATOMIC_WORLD, ...THREE },
    play: besideDeadPeer,
  },
  { name: "plain-beside-dead-peer", owners: [Z, A, B], world: THREE, play: besideDeadPeer },
  {
    // The add of A must count in the present window, not in one that has ended.
    name: "counter-beside-dead-peer",
    owners: [Z, A, B],
    world: { ...COUNTER_WORLD, ...THREE },
    async play(stage) {
      await restartWrong(stage, -48 * HOUR_MS);
      await stage.write([A, Z]);
      await stage.read([Z, A]);
    },
  },
  {
    // A's clock jumps two hours ahead when it has long heard no other. After a restart it would not even vote.
    name: "atomic-without-sample",
    owners: [Z, A, B],
    world: { ...ATOMIC_WORLD, ...THREE },
    async play(stage) {
      await stage.write([Z], STRICT_READ, "put", { ttlSeconds: 3_600 });
      const deaf = deafen(stage, A);
      stage.traffic.lose(({ kind }) => kind === "pass");
      await stage.allow(undefined, 2 * CLOCK_SAMPLE_LIFE_MS);
      stage.world.node(A).jump(2 * HOUR_MS);
      await stage.allow(undefined, 5_000);
      await stage.beginRead(A)();
      deaf.lift();
      await stage.beginRead(Z)();
    },
  },
  {
    name: "atomic-future-stamp",
    owners: [Z, A, B],
    world: { ...ATOMIC_WORLD, ...THREE, kinds: { ...KINDS, atomicKeys: 2 } },
    play: meetFutureStamp,
  },
  {
    name: "plain-future-stamp",
    owners: [Z, A, B],
    world: { ...THREE, workload: { ...WORKLOAD, keys: 2 } },
    play: meetFutureStamp,
  },
  {
    // C has long been slow, and now stops. B has missed a write, so its get hears two different votes.
    name: "disputed-get",
    owners: [A, B, C],
    world: ATOMIC_WORLD,
    async play(stage) {
      await begin(stage);
      await makePatient(stage, B, C);
      stage.traffic.lose(votes(A, B));
      await stage.write([A]);
      stage.traffic.hold(votes(B, C));
      const writes = stage.world.node(B).process?.node?.counters.atomicPrepares ?? 0;
      const answered = stage.beginRead(B);
      const isQueued = () =>
        (stage.world.node(B).process?.node?.counters.atomicPrepares ?? 0) > writes;
      await stage.expect("the get is queued like a write", isQueued, 1_000);
      await answered();
    },
  },
] as const satisfies readonly Schedule[];
