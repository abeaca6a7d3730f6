/** Schedules about restore points that build on an earlier one. */
import { Chain } from "../workload/chain.ts";
import { handOff, rolesOf, WORLD, writeToFallbacks } from "./backups.ts";
import { A, B, C, D, type Schedule, Z } from "./schedule.ts";
import { ownedBy, type Stage } from "./stage.ts";
import { isShardCopy, type Rule } from "./traffic.ts";

/** A write may wait for a held message while several points are taken. */
const PATIENT = { ...WORLD, requestTimeoutMs: 20_000 };
const REAPING = {
  ...WORLD,
  requestTimeoutMs: 500,
  reaping: { messageLifeMs: 700, graceMs: 6_000, contextEntriesMax: 0 },
};
const PAGE_MESSAGES = ["window", "backupRun", "changedKeys", "keyRows"];

/** Takes the points of a schedule, at one node. */
class Points {
  readonly #stage: Stage;
  readonly #chain: Chain;

  constructor(stage: Stage, at: number) {
    this.#stage = stage;
    this.#chain = new Chain(stage.world, [stage.world.node(at)]);
  }

  /** Returns a function that waits for its end. */
  begin(
    work: (chain: Chain) => Promise<unknown> = (chain) => chain.addPoint(),
  ): () => Promise<void> {
    let isComplete = false;
    void work(this.#chain).then(() => {
      isComplete = true;
    });
    return () => this.#stage.expect("the restore point is complete", () => isComplete);
  }

  /** `silent` tells its position, and is then not heard. */
  async add(silent?: number): Promise<void> {
    const rule = this.#stage.traffic.lose(
      ({ kind, to }) => to === silent && PAGE_MESSAGES.includes(kind),
    );
    await this.begin()();
    rule.lift();
  }

  /** Runs `act` while a point waits before or after its pages. */
  async addAround(gate: "before" | "after", act: () => Promise<void>): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#chain.gates[gate] = promise;
    const end = this.begin();
    await this.#stage.allow(undefined, 500);
    await act();
    resolve();
    await end();
  }
}

/** After a first, full point. */
async function pointsAt(stage: Stage, at: number): Promise<Points> {
  const points = new Points(stage, at);
  await points.add();
  return points;
}

/** The fallbacks hand the write off and drop it, while this request for their hints is in flight. */
function handoffDuring(kind: "changedKeys" | "keyRows"): Schedule["play"] {
  return async (stage) => {
    const points = await pointsAt(stage, rolesOf(stage).owners[0]);
    const handoff = await writeToFallbacks(stage);
    const late = stage.traffic.hold(
      (message) => message.kind === kind && message.fields[1] === false,
    );
    const end = points.begin();
    await stage.until("the increment asks for the hints", () => late.met() > 0);
    await handOff(stage, handoff);
    late.lift();
    await end();
  };
}

/** The first owner has stored a write, which waits for the second. Returns a function that lets it succeed. */
async function beginSlowWrite(stage: Stage): Promise<() => Promise<void>> {
  const [first, second] = rolesOf(stage).owners;
  const slow = stage.traffic.hold(({ kind, from }) => kind === "write" && from === first);
  const answered = stage.beginWrite([first, second]);
  await stage.until("the first owner has the write", () => stage.hasRow(first));
  return async () => {
    stage.letWritesReach([first, second]);
    slow.lift();
    if (!(await answered())) throw new Error("The slow write is refused");
  };
}

function withoutHints({ traffic }: Stage): Rule {
  return traffic.lose(({ kind }) => kind === "hint");
}

function untilReaped(stage: Stage): Promise<void> {
  const { owners } = rolesOf(stage);
  return stage.until("the tombstone is reaped", () => !owners.some((owner) => stage.hasRow(owner)));
}

async function pointsWithValue(stage: Stage): Promise<Points> {
  const { owners } = rolesOf(stage);
  await stage.write(owners, "consistency=all");
  return await pointsAt(stage, owners[2]);
}

export const INCREMENT_SCHEDULES = [
  {
    name: "increment-write-meanwhile",
    owners: null,
    world: WORLD,
    async play(stage) {
      const points = await pointsWithValue(stage);
      await points.addAround("after", () => stage.write(rolesOf(stage).owners, "consistency=all"));
      await points.add();
    },
  },
  {
    name: "increment-delete",
    owners: null,
    world: WORLD,
    async play(stage) {
      const points = await pointsWithValue(stage);
      const [first, second] = rolesOf(stage).owners;
      await stage.write([first, second], undefined, "delete");
      await points.add();
    },
  },
  {
    name: "increment-hints",
    owners: null,
    world: WORLD,
    async play(stage) {
      const points = await pointsAt(stage, rolesOf(stage).owners[0]);
      await writeToFallbacks(stage);
      await points.add();
    },
  },
  {
    name: "increment-handoff-naming",
    owners: null,
    world: WORLD,
    play: handoffDuring("changedKeys"),
  },
  { name: "increment-handoff-reading", owners: null, world: WORLD, play: handoffDuring("keyRows") },
  {
    // A write that reached one owner is an orphaned row once the shard has moved without it.
    name: "increment-orphan",
    owners: [Z, A, B],
    async play(stage) {
      const points = await pointsAt(stage, A);
      withoutHints(stage);
      await stage.write([Z], "consistency=one&sloppy=false");
      stage.traffic.lose(
        ({ kind, from, to }) =>
          (isShardCopy(kind) && to === Z) || (kind === "manyHeldRows" && from === Z),
      );
      await stage.move([B, C, D]);
      await points.begin((chain) => chain.compareAtRest())();
    },
  },
  {
    // An old write reaches the third owner after the parent, so the only changed row is older than the parent's entry.
    name: "increment-late-row",
    owners: null,
    world: PATIENT,
    async play(stage) {
      const { owners } = rolesOf(stage);
      const [first, second, third] = owners;
      withoutHints(stage);
      const late = stage.traffic.hold(({ kind, to }) => kind === "write" && to === third);
      await stage.write(owners);
      await stage.write([second, first]);
      const points = await pointsAt(stage, third);
      stage.letWritesReach([third]);
      late.lift();
      await stage.until("the third owner has the old write", () => stage.hasRow(third));
      await points.add();
    },
  },
  {
    // The two copies of a write are stored before and after a point, and each is on a node that one point misses.
    name: "increment-silent-member",
    owners: null,
    world: PATIENT,
    async play(stage) {
      const [first, second, third] = rolesOf(stage).owners;
      withoutHints(stage);
      const points = await pointsAt(stage, third);
      const finishWrite = await beginSlowWrite(stage);
      await points.add(first);
      await finishWrite();
      await points.add(second);
    },
  },
  {
    // The same, but the parent has the first copy, and the point that misses it replaces the parent's entry.
    name: "increment-hidden-row",
    owners: null,
    world: PATIENT,
    async play(stage) {
      const [first, second, third] = rolesOf(stage).owners;
      withoutHints(stage);
      const finishWrite = await beginSlowWrite(stage);
      const points = await pointsAt(stage, third);
      stage.traffic.lose(({ kind, to }) => kind === "read" && to === first);
      await stage.write([third], "consistency=one&sloppy=false");
      await points.add(first);
      await finishWrite();
      await points.add(second);
    },
  },
  {
    // The only copy of a write vanishes with its database, and leaves no tombstone.
    name: "increment-lost-disk",
    owners: null,
    world: WORLD,
    async play(stage) {
      const [first, , third] = rolesOf(stage).owners;
      withoutHints(stage);
      await stage.tryWrite([first]);
      const points = await pointsAt(stage, third);
      stage.loseDatabase(first);
      await stage.untilMissed();
      await points.begin((chain) => chain.compareAtRest())();
    },
  },
  {
    // The same with a member that is removed.
    name: "increment-lost-member",
    owners: [A, B, C],
    async play(stage) {
      withoutHints(stage);
      await stage.tryWrite([A]);
      const points = await pointsAt(stage, B);
      await stage.destroy(A);
      await stage.order({ ...ownedBy([B, C, D]), remove: [stage.world.node(A).id] });
      await stage.until("the member is removed", () => stage.layout.members.length === 4);
      await stage.reach("over");
      await points.begin((chain) => chain.compareAtRest())();
    },
  },
  {
    name: "increment-reaped",
    owners: null,
    world: REAPING,
    async play(stage) {
      const points = await pointsWithValue(stage);
      await stage.write(rolesOf(stage).owners, "consistency=all", "delete");
      await untilReaped(stage);
      await points.add();
    },
  },
  {
    name: "increment-reaped-meanwhile",
    owners: null,
    world: REAPING,
    async play(stage) {
      const points = await pointsWithValue(stage);
      await stage.write(rolesOf(stage).owners, "consistency=all", "delete");
      await points.addAround("before", () => untilReaped(stage));
    },
  },
] as const satisfies readonly Schedule[];
