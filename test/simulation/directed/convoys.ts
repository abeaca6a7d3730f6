/** Schedules about riders and convoys (docs/internals/atomic.md). */
import { CALM } from "../draw-ring.ts";
import type { SimOptions } from "../options.ts";
import { ATOMIC_WORLD, begin, responses, votes } from "./atomic.ts";
import { A, B, C, type Schedule } from "./schedule.ts";
import { cutPower, hang } from "./syncs.ts";

const ADD = { op: "add", by: 1 } as const;
const WORLD: Partial<SimOptions> = { ...ATOMIC_WORLD, clusterVersion: "current" };

export const CONVOY_SCHEDULES = [
  {
    // A holds the term, and its disk is full. So its row shows no trace of a running round, and only the router knows
    // that the next ballot is used. The second add meets a rider, and the third the proposer that has taken over.
    name: "rider-and-proposer",
    owners: [A, B, C],
    world: { ...WORLD, faults: { ...CALM, diskFullMs: 1 } },
    async play(stage) {
      const { traffic, world } = stage;
      await begin(stage);
      let held = traffic.hold(responses(A, B, C));
      const adds = [stage.beginAtomic(A, ADD)];
      await stage.until("the rider's convoy has arrived", () => held.met() > 0);
      adds.push(stage.beginAtomic(A, { op: "add", by: 10 }));
      await stage.allow(undefined, 20);
      held.lift();
      for (const added of adds.splice(0)) await added();
      world.node(A).disk.full = true;
      held = traffic.hold(responses(A, B, C));
      adds.push(stage.beginAtomic(A, { op: "add", by: 100 }));
      await stage.until("the next convoy has arrived", () => held.met() > 0);
      adds.push(stage.beginAtomic(A, { op: "add", by: 1_000 }));
      await stage.allow(undefined, 20);
      held.lift();
      for (const added of adds) await added();
      world.node(A).disk.full = false;
      await stage.beginRead(B)();
    },
  },
  {
    // Only B gets the convoy, and loses the row in a power cut. Then B and C are the majority of a get.
    name: "hung-fsync-of-convoy",
    owners: [A, B, C],
    world: { ...WORLD, requestTimeoutMs: 2_000 },
    async play(stage) {
      await begin(stage);
      await hang(stage, B);
      stage.traffic.lose(votes(A, C));
      stage.beginAtomic(A, ADD);
      await stage.allow(undefined, 100);
      stage.world.crash(A);
      cutPower(stage, B);
      await stage.allow();
      await stage.beginRead(C)();
      stage.world.boot(A);
    },
  },
  {
    // The same, but a full disk rolls B's row back.
    name: "convoy-rolled-back",
    owners: [A, B, C],
    world: { ...WORLD, requestTimeoutMs: 2_000, faults: { ...CALM, diskFullMs: 1 } },
    async play(stage) {
      const { traffic, world } = stage;
      await begin(stage);
      world.node(B).disk.full = true;
      traffic.lose(votes(A, C));
      stage.beginAtomic(A, ADD);
      await stage.allow(undefined, 100);
      world.crash(A);
      world.node(B).disk.full = false;
      await stage.beginRead(C)();
      world.boot(A);
    },
  },
] as const satisfies readonly Schedule[];
