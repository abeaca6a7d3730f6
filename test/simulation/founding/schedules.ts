/** Orders of events in which only one rule prevents harm. Most are rules of src/cluster/layout/founding.ts. */
import { PROBE_TIMEOUT_MS } from "../../../src/cluster/members/cluster-limits.ts";
import { type Match, Traffic } from "../directed/traffic.ts";
import { peerUrlOf } from "../sim-network.ts";
import type { FoundingOptions, FoundingWorld } from "./founding-world.ts";
import { judgeOutcome } from "./outcome.ts";
import { SharedProcessor } from "./shared-processor.ts";

/** Three founders, and two nodes that are not in the list. */
const [A, B, C, D, E] = [0, 1, 2, 3, 4] as const;
/** How long to wait for something that must not happen. */
const OPPORTUNITY_MS = 4_000;
/** The processor time of a request or response. Each of 18 nodes causes about 18 routine ones a second. */
const SLOW_MESSAGE_MS = 2;
const SLOW_FOUNDING_MS = 120_000;

export interface FoundingSchedule {
  readonly name: string;
  /** Overrides three founders and no other node. */
  readonly world?: Partial<FoundingOptions>;
  readonly play: (world: FoundingWorld) => Promise<void>;
}

const isReserving: Match = ({ kind, fields }) => kind === "founders" && fields[1] !== null;

function trafficOf(world: FoundingWorld): Traffic {
  const traffic = new Traffic(
    () => undefined,
    (text) => world.trace.add(world.nowMs, text),
  );
  world.network.director = (passage) => traffic.direct(passage);
  return traffic;
}

async function until(world: FoundingWorld, what: string, done: () => boolean): Promise<void> {
  if (!(await world.run(30_000, done))) throw new Error(`Not in time: ${what}`);
}

function untilFormed(world: FoundingWorld, ...nodes: readonly number[]): Promise<void> {
  return until(world, "the cluster forms", () => nodes.every((one) => world.layoutOf(one)?.formed));
}

/** A crashes before its nth commit after the start, for every n up to the forming of the cluster. */
async function crashAtEachCommit(world: FoundingWorld): Promise<void> {
  for (let commits = 0; ; commits++) {
    world.start(A);
    await world.run(200);
    world.at(A).commitsLeft = commits;
    world.start(B, C);
    await until(world, "A crashes", () => !world.isUp(A) || world.layoutOf(B)?.formed === true);
    if (world.isUp(A)) return;
    await judgeOutcome(world);
    if (world.violations.length > 0) return;
    world.emptyAll();
  }
}

/**
 * All nodes start at once on one processor, which the routine messages of the formed cluster keep busy for two thirds
 * of the time. The start overloads it. The nodes must become ready, and the backlog must end.
 */
async function startOnSlowProcessor(world: FoundingWorld): Promise<void> {
  const nodes = [...world.machines.keys()];
  const processor = new SharedProcessor(world, SLOW_MESSAGE_MS);
  world.start(...nodes);
  await until(world, "requests time out", () => processor.backlogMs > PROBE_TIMEOUT_MS);
  const hasRecovered = async (): Promise<boolean> => {
    if (processor.backlogMs > 0) return false;
    const reasons = await Promise.all(nodes.map((node) => world.whyNotReady(node)));
    return reasons.every((reason) => reason === null);
  };
  if (await world.run(SLOW_FOUNDING_MS, hasRecovered)) return;
  world.violate(
    "liveness",
    `the nodes are not ready, or have a backlog: ${processor.backlogMs} ms`,
  );
}

export const FOUNDING_SCHEDULES = [
  {
    name: "slow-processor",
    world: { others: 15, config: { bootstrapExpect: 18, gossipIntervalMs: 500 } },
    play: startOnSlowProcessor,
  },
  {
    // The two that have lost their disks are a majority, and agree that there is no cluster.
    name: "two-lost-third-down",
    play: async (world) => {
      world.start(A, B, C);
      await untilFormed(world, A, B, C);
      world.crash(C);
      for (const node of [A, B]) world.loseDisk(node);
      world.start(A, B);
      await world.run(OPPORTUNITY_MS);
    },
  },
  {
    // The cluster forms with D and E, and C never hears of it. C's reservation is all that the founders have left.
    name: "two-lost-third-unaware",
    world: { others: 2 },
    play: async (world) => {
      const traffic = trafficOf(world);
      traffic.lose(({ kind, from, to }) => kind === "join" && (from === C || to === C));
      world.start(A, B, C, D, E);
      await untilFormed(world, D, E);
      for (const node of [D, E]) world.crash(node);
      for (const node of [A, B]) world.loseDisk(node);
      traffic.liftAll();
      world.start(A, B);
      await world.run(OPPORTUNITY_MS);
    },
  },
  {
    // The same, but D is the only member left. It hears from nobody, so it suspects nobody.
    name: "lone-member",
    world: { others: 1 },
    play: async (world) => {
      const traffic = trafficOf(world);
      traffic.lose(({ kind, from, to }) => kind === "join" && (from === C || to === C));
      world.start(A, B, C, D);
      await untilFormed(world, D);
      await world.run(OPPORTUNITY_MS);
      for (const node of [A, B]) world.loseDisk(node);
      traffic.liftAll();
    },
  },
  {
    // C's reservation is committed but not synced when its power fails.
    name: "unsynced-reservation",
    play: async (world) => {
      world.start(B, C);
      await world.run(1_000);
      world.at(C).isSyncHeld = true;
      world.start(A);
      await world.run(OPPORTUNITY_MS);
      world.crash(C, Number.POSITIVE_INFINITY);
    },
  },
  {
    // B has agreed, and is restarted with another list before A asks it to reserve.
    name: "changed-after-agreeing",
    play: async (world) => {
      const traffic = trafficOf(world);
      const held = traffic.hold(({ kind, to }) => kind === "founders" && to === C);
      world.start(A, B, C);
      await world.run(1_000);
      world.crash(B);
      world.at(B).config = { founders: [B, C].map(peerUrlOf) };
      world.start(B);
      held.lift();
      await world.run(OPPORTUNITY_MS);
      world.crash(B);
      world.at(B).config = {};
    },
  },
  {
    // A has the reservations of all, but crashes before it hears of them. It must go on with the same cluster.
    name: "crash-after-reserving",
    play: async (world) => {
      const traffic = trafficOf(world);
      traffic.hold((message) => isReserving(message) && message.response !== null);
      world.start(A, B, C);
      await until(world, "all reserve", () => [B, C].every((one) => world.reservationOf(one)));
      world.crash(A);
      traffic.liftAll();
    },
  },
  { name: "crash-at-each-commit", play: crashAtEachCommit },
  {
    // A request of A's former self arrives after the new A has asked.
    name: "late-reservation",
    play: async (world) => {
      const traffic = trafficOf(world);
      let isFormer = true;
      const former = new Set<unknown>();
      const late = traffic.hold((message) => {
        if (isFormer && isReserving(message)) former.add(message.fields);
        return former.has(message.fields);
      });
      world.start(A, B, C);
      await until(world, "A asks to reserve", () => late.met() === 3);
      isFormer = false;
      world.loseDisk(A);
      const present = traffic.hold(
        (message) => isReserving(message) && !former.has(message.fields),
      );
      world.start(A);
      await until(world, "the new A asks to reserve", () => present.met() === 3);
      late.lift();
      await world.run(200);
      present.lift();
      await world.run(OPPORTUNITY_MS);
    },
  },
  {
    // A disk that is lost while the founders wait for each other must cost nothing.
    name: "lost-while-waiting",
    play: async (world) => {
      world.start(A, B);
      await world.run(2_000);
      world.loseDisk(A);
      world.start(A, C);
      if (!(await world.run(10_000, () => world.layoutOf(C)?.formed === true))) {
        world.violate("liveness", "no cluster has formed, although none had been begun");
      }
    },
  },
  {
    // The list names B twice and C never, so C's disk would not count.
    name: "listed-twice",
    play: async (world) => {
      const founders = [peerUrlOf(A), peerUrlOf(B), peerUrlOf(B).replace("//", "//pod.")];
      for (const machine of world.machines) machine.config = { founders };
      world.start(A, B, C);
      await world.run(OPPORTUNITY_MS);
      for (const machine of world.machines) {
        world.crash(machine.index);
        machine.config = {};
      }
    },
  },
  {
    // All founders have lost their disks, but a member calls while the last of them is still down.
    name: "all-lost-member-calls",
    world: { others: 2, config: { bootstrapExpect: 5 } },
    play: async (world) => {
      world.start(A, B, C, D, E);
      await untilFormed(world, D, E);
      for (const node of [A, B, C]) world.loseDisk(node);
      world.start(A, B);
      await world.run(30_000, () => world.layoutOf(A) !== null);
    },
  },
] as const satisfies readonly FoundingSchedule[];
