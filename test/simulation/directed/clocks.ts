/**
 * Schedules in which a wall clock is wrong by a year for some seconds. The checkers do not know of it, so they demand
 * the same expiry and conditions as with correct clocks.
 */
import { STRICT_READ } from "../terms.ts";
import { A, B, type Schedule, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";

type Nodes = readonly [number, ...number[]];

const YEAR_MS = 365 * 86_400_000;
const WRONG_FOR_MS = 5_000;
const HOUR = { ttlSeconds: 3_600 };
const CREATE = { condition: { name: "if-none-match", value: "*" } };

/** Reads the key, and tries to take it as a lock. */
async function probe(stage: Stage, nodes: Nodes): Promise<void> {
  await stage.read(nodes);
  await stage.tryWrite(nodes, STRICT_READ, "put", CREATE);
}

/** A TTL that starts at the first of the nodes must last as long as it says, on each of them. */
async function probeTtl(stage: Stage, nodes: Nodes): Promise<void> {
  await stage.write(nodes, STRICT_READ, "put", { ttlSeconds: 2 });
  for (const waitMs of [0, 2_500]) {
    await stage.allow(undefined, waitMs);
    for (const node of nodes) await stage.read([node, ...nodes]);
  }
}

/** Sets the node's clock, runs `act` at once, and puts the clock right again. */
async function whileWrong(
  stage: Stage,
  node: number,
  byMs: number,
  act: () => Promise<unknown> = () => Promise.resolve(),
): Promise<void> {
  stage.world.node(node).jump(byMs);
  await act();
  await stage.allow(undefined, WRONG_FOR_MS);
  stage.world.node(node).jump(-byMs);
}

function expectLogged(stage: Stage, event: string): Promise<void> {
  return stage.expect(`${event} is logged`, () => stage.world.counts.has(`log ${event}`));
}

/** The first of the nodes serves requests before any peer has noticed its jump, forward and then back. */
async function jumpBothWays(stage: Stage, nodes: Nodes): Promise<void> {
  await stage.allow();
  for (const byMs of [YEAR_MS, -YEAR_MS]) {
    await stage.write(nodes, STRICT_READ, "put", HOUR);
    await whileWrong(stage, nodes[0], byMs, async () => {
      await probe(stage, nodes);
      await stage.allow();
      await probe(stage, nodes);
    });
    await probe(stage, nodes);
    await stage.allow();
    await probeTtl(stage, nodes);
  }
  await expectLogged(stage, "clock-jumped");
}

export const CLOCK_SCHEDULES = [
  {
    name: "clock-jumps",
    owners: [Z, A, B],
    world: { nodes: 3 },
    play: (stage) => jumpBothWays(stage, [A, Z, B]),
  },
  {
    // One peer is no majority, but it agrees with the time that A had before.
    name: "clock-jumps-of-two",
    owners: [Z, A],
    world: { nodes: 2 },
    play: (stage) => jumpBothWays(stage, [A, Z]),
  },
  {
    // All machines wake from a sleep, which looks like a jump. A TTL must not start at the time before it.
    name: "clock-sleeps",
    owners: [Z, A, B],
    world: { nodes: 3 },
    async play(stage) {
      await stage.allow();
      await stage.write([A, Z, B]);
      for (const node of stage.world.nodes) node.jump(YEAR_MS);
      await stage.tryWrite([A, Z, B], STRICT_READ, "put", HOUR);
      await stage.allow();
      await stage.read([A, Z, B]);
      await probeTtl(stage, [A, Z, B]);
      // Healing sets the clocks back, which would revive the expired value.
      await stage.write([A, Z, B]);
    },
  },
  {
    // A starts with a wrong clock and takes a put before it has compared clocks. The key keeps that stamp.
    name: "clock-ahead-at-start",
    owners: [Z, A, B],
    world: { nodes: 3 },
    async play(stage) {
      const { world } = stage;
      const unheard = stage.traffic.lose(({ kind, from }) => kind === "gossip" && from === A);
      world.crash(A);
      await whileWrong(stage, A, YEAR_MS, async () => {
        world.boot(A);
        await stage.allow();
        await stage.write([A, Z, B]);
      });
      unheard.lift();
      await stage.allow();
      await probeTtl(stage, [A, Z, B]);
      world.crash(Z);
      world.boot(Z);
      await stage.allow();
      await probeTtl(stage, [Z, A, B]);
      await expectLogged(stage, "stamp-in-future");
    },
  },
  {
    // Nobody corrects a single node. It must not reap by a clock that has just jumped, nor keep that time afterwards.
    name: "clock-jumps-alone",
    owners: null,
    world: {
      nodes: 1,
      requestTimeoutMs: 400,
      reaping: { messageLifeMs: 1_000, graceMs: 4_000, contextEntriesMax: 32 },
    },
    async play(stage) {
      await stage.write([Z], STRICT_READ, "put", HOUR);
      await stage.allow(undefined, 10_000);
      await whileWrong(stage, Z, YEAR_MS);
      await probe(stage, [Z]);
      await whileWrong(stage, Z, YEAR_MS, () => stage.write([Z]));
      await probeTtl(stage, [Z]);
      await whileWrong(stage, Z, -YEAR_MS, () => stage.write([Z], STRICT_READ, "put", HOUR));
      await probe(stage, [Z]);
    },
  },
] as const satisfies readonly Schedule[];
