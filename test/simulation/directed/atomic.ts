/** Schedules about atomic keys and counters. No operation is passed on: each node writes what it is asked to. */
import { TERM_STEPS } from "../../../src/core/atomic/columns.ts";
import { RECEIPT_LIMITS } from "../../../src/core/atomic/ledger.ts";
import { CALM } from "../draw-ring.ts";
import type { KindOptions, SimOptions } from "../options.ts";
import { STRICT_READ } from "../terms.ts";
import { A, B, C, D, NETWORK, type Schedule, WORKLOAD, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";
import { isShardCopy, isVote, type Match, type Rule } from "./traffic.ts";

export const KINDS: KindOptions = {
  atomicKeys: 1,
  counterKeys: 0,
  windowSeconds: 0,
  operations: 0,
  mix: [],
  retries: [],
  expiring: 0,
  deleting: 0,
  refusePass: 0,
  receipts: RECEIPT_LIMITS,
  // Most schedules stop a prepare round at some point. Those of folded writes are in folded.ts.
  foldedKeys: "none",
};

export const ATOMIC_WORLD: Partial<SimOptions> = {
  requestTimeoutMs: 18_000,
  outOfReach: 0,
  workload: { ...WORKLOAD, keys: 0 },
  kinds: KINDS,
};

export const REAPING_WORLD: Partial<SimOptions> = {
  ...ATOMIC_WORLD,
  nodes: 3,
  copies: 3,
  requestTimeoutMs: 400,
  reaping: { messageLifeMs: 500, graceMs: 1_000, contextEntriesMax: 32 },
  kinds: { ...KINDS, receipts: { ...RECEIPT_LIMITS, lifeMs: 2_000 } },
};

export const COUNTER_WORLD: Partial<SimOptions> = {
  ...ATOMIC_WORLD,
  requestTimeoutMs: 1_000,
  kinds: { ...KINDS, atomicKeys: 0, counterKeys: 1, windowSeconds: 86_400 },
};

/** A round waits four times as long as the slowest recent response took, but at most twenty times the fast ones. */
const SLOW_RESPONSES_MS = [...Array.from({ length: 240 }, () => 1_500), 4_500];

/** Votes that `asker` requests of these owners, and their responses. */
export function votes(asker: number, ...owners: number[]): Match {
  return ({ kind, from, to }) => isVote(kind) && from === asker && owners.includes(to);
}

export function responses(asker: number, ...owners: number[]): Match {
  return (message) => votes(asker, ...owners)(message) && message.response !== null;
}

/** Writes at A, which then holds the term. */
export async function begin(stage: Stage): Promise<void> {
  stage.traffic.lose(({ kind }) => kind === "pass");
  await stage.write([A]);
}

/** The same under a term that is ahead of all clocks. */
export async function beginAhead(stage: Stage): Promise<void> {
  for (const node of stage.world.nodes) node.jump(60_000);
  await stage.allow();
  await begin(stage);
  for (const node of stage.world.nodes) node.jump(-60_000);
  await stage.allow();
}

/** Delays responses, so that the asker's later rounds stay open while an owner rebuilds. */
export async function makePatient(stage: Stage, asker: number, owner: number): Promise<void> {
  for (const delayMs of SLOW_RESPONSES_MS) {
    const slow = stage.traffic.hold(({ from, to }) => from === asker && to === owner);
    await stage.beginRead(asker)();
    await stage.allow(undefined, delayMs);
    slow.lift();
    await stage.allow(undefined, 20);
  }
}

export async function rebuild(stage: Stage, node: number): Promise<void> {
  stage.loseDatabase(node);
  await stage.until("the rebuild ends", () => stage.world.losses.isCounting(node, stage.key));
}

/** Fails if the round that waits for the held message ends meanwhile, because the schedule would then test nothing. */
async function whileRoundWaits(held: Rule, meanwhile: () => Promise<void>): Promise<void> {
  const before = held.met();
  await meanwhile();
  if (held.met() > before) throw new Error("the round was repeated: make its asker more patient");
}

/** Keeps the node's rows from a rebuilding owner. */
export function hideRows(stage: Stage, node: number): Rule {
  return stage.traffic.lose(
    ({ kind, to }) => (kind === "scan" || isShardCopy(kind)) && to === node,
  );
}

/** B takes a term from C for an add. After `meanwhile`, and before B hears of it, A writes in its older term. */
async function overtake(stage: Stage, meanwhile: () => Promise<void>): Promise<void> {
  const { traffic } = stage;
  await begin(stage);
  await makePatient(stage, B, C);
  await stage.write([A]);
  traffic.lose(votes(B, A));
  const slow = traffic.hold(responses(B, C));
  const added = stage.beginAtomic(B, { op: "add", by: 1 });
  await stage.until("C has promised", () => slow.met() > 0);
  // B sends an overdue request once more, and C would promise again.
  const again = traffic.hold((message) => votes(B, C)(message) && message.response === null);
  await whileRoundWaits(slow, meanwhile);
  traffic.lose(votes(A, B));
  await stage.tryWrite([A]);
  slow.lift();
  await stage.allow(undefined, 20);
  again.lift();
  await added();
  await stage.beginRead(C)();
}

/** Moves the key from A to B, and runs `act` when B has copied it. Nothing that A stores after that is copied. */
async function whileCopied(stage: Stage, act: () => Promise<void>): Promise<void> {
  await begin(stage);
  const steps = stage.stopSteps();
  await stage.beginRound([B]);
  await stage.until("B has copied the key", () => stage.hasRow(B));
  await stage.allow();
  hideRows(stage, A);
  await act();
  steps.lift();
  await stage.reach("over");
  await stage.beginRead(B)();
}

export async function reap(stage: Stage): Promise<void> {
  await stage.write([A], STRICT_READ, "delete");
  await stage.until("the key is reaped", () => !stage.key.owners.some((one) => stage.hasRow(one)));
}

export const ATOMIC_SCHEDULES = [
  {
    // C promises a term to B, loses its database and rebuilds. It must not then accept a write in the older term of A.
    name: "promise-rebuilt",
    owners: [A, B, C],
    world: ATOMIC_WORLD,
    async play(stage) {
      await overtake(stage, () => rebuild(stage, C));
    },
  },
  {
    // B lacks a write, and C has lost it. While C rebuilds, the two must not make a majority for an add.
    name: "vote-while-rebuilding",
    owners: [A, B, C],
    world: { ...ATOMIC_WORLD, requestTimeoutMs: 1_000 },
    async play(stage) {
      const { traffic } = stage;
      await begin(stage);
      traffic.lose(votes(A, B));
      await stage.write([A]);
      hideRows(stage, A);
      stage.loseDatabase(C);
      await stage.allow();
      traffic.lose(votes(B, A));
      await stage.beginAtomic(B, { op: "add", by: 1 })();
      await stage.beginRead(B)();
    },
  },
  {
    // Like promise-rebuilt without the loss: the promise alone must stop A.
    name: "promise-kept",
    owners: [A, B, C],
    world: ATOMIC_WORLD,
    async play(stage) {
      await overtake(stage, () => stage.allow(undefined, 20));
    },
  },
  {
    // Twice A believes that it holds the term, and has missed a write. It must not answer from its own row.
    name: "deposed-writer",
    owners: [A, B, C],
    world: ATOMIC_WORLD,
    async play(stage) {
      await begin(stage);
      stage.traffic.lose(votes(B, A));
      stage.traffic.lose(votes(A, C));
      await stage.write([B]);
      await stage.beginRead(A)();
      await stage.write([A]);
      await stage.write([B], STRICT_READ, "delete");
      await stage.beginAtomic(A, { op: "put", value: "lock", condition: "absent" })();
    },
  },
  {
    // Only A has a write. A get that hears A and B must not show it without writing it.
    name: "half-written",
    owners: [A, B, C],
    world: ATOMIC_WORLD,
    async play(stage) {
      const { traffic } = stage;
      await begin(stage);
      traffic.hold(votes(A, B, C));
      stage.beginWrite([A]);
      await stage.allow(undefined, 20);
      const deaf = traffic.lose(votes(B, C));
      await stage.beginRead(B)();
      deaf.lift();
      traffic.lose(votes(C, A));
      await stage.beginRead(C)();
    },
  },
  {
    // A write of A reaches C after C has promised a term to B. Two owners hold its ballot, and yet it has lost.
    name: "lost-ballot",
    owners: [A, B, C],
    world: ATOMIC_WORLD,
    async play(stage) {
      const { traffic } = stage;
      await begin(stage);
      traffic.hold(votes(A, B));
      const write = traffic.hold(votes(A, C));
      stage.beginWrite([A]);
      await stage.allow(undefined, 20);
      stage.world.crash(A);
      stage.world.boot(A);
      traffic.lose(votes(B, A));
      const promise = traffic.hold(responses(B, C));
      const added = stage.beginAtomic(B, { op: "add", by: 1 });
      await stage.until("C has promised", () => promise.met() > 0);
      write.lift();
      await stage.allow(undefined, 100);
      traffic.lose(votes(C, B));
      await stage.beginRead(C)();
      promise.lift();
      await added();
    },
  },
  {
    // An add of A is accepted, and its receipt is evicted before A learns of that. A must not report a refusal.
    name: "evicted-unheard",
    owners: [A, B, C],
    world: { ...ATOMIC_WORLD, kinds: { ...KINDS, receipts: { ...RECEIPT_LIMITS, max: 1 } } },
    async play(stage) {
      await begin(stage);
      const slow = stage.traffic.hold(responses(A, B, C));
      const added = stage.beginAtomic(A, { op: "add", by: 1 });
      await stage.allow(undefined, 20);
      await stage.beginAtomic(B, { op: "add", by: 10 })();
      await stage.allow(undefined, 2_000);
      slow.lift();
      await added();
    },
  },
  {
    // B accepts a write, loses its database and rebuilds from three owners that lack it. Only then does C accept it.
    name: "late-vote",
    owners: [Z, A, B, C, D],
    world: ATOMIC_WORLD,
    async play(stage) {
      const { traffic } = stage;
      await begin(stage);
      await makePatient(stage, A, C);
      traffic.lose(votes(A, Z, D));
      const slow = traffic.hold(votes(A, C));
      const answered = stage.beginWrite([A]);
      await stage.allow(undefined, 100);
      traffic.lose(votes(A, B));
      hideRows(stage, A);
      await whileRoundWaits(slow, () => rebuild(stage, B));
      slow.lift();
      await answered();
      traffic.lose(votes(D, A, C));
      await stage.beginRead(D)();
    },
  },
  {
    // The same for a get at D: B shows a value that it is about to lose, and C receives that value afterwards.
    name: "late-vote-of-get",
    owners: [A, B, C],
    // Explains the error in the log of A.
    world: { ...ATOMIC_WORLD, faults: { ...CALM, diskFullMs: 1 } },
    async play(stage) {
      const { traffic, world } = stage;
      await begin(stage);
      await makePatient(stage, D, C);
      const write = traffic.hold(votes(A, C));
      // The proposal has left when the commit fails, so A keeps no trace of it.
      world.node(A).disk.full = true;
      stage.beginWrite([A]);
      await stage.until("the write is on its way to C", () => write.met() > 0);
      world.crash(A);
      world.node(A).disk.full = false;
      world.boot(A);
      traffic.lose(votes(D, A));
      const get = traffic.hold(votes(D, C));
      const answered = stage.beginRead(D);
      await stage.allow(undefined, 100);
      await whileRoundWaits(get, () => rebuild(stage, B));
      write.lift();
      await stage.allow(undefined, 100);
      get.lift();
      await answered();
      traffic.lose(votes(B, C));
      await stage.beginRead(B)();
    },
  },
  {
    // A write reaches the current owner after the next one has copied. A get must not show it: the round ends without it.
    name: "get-during-round",
    owners: [A],
    world: ATOMIC_WORLD,
    async play(stage) {
      await whileCopied(stage, async () => {
        stage.traffic.hold(votes(A, B));
        const written = stage.beginWrite([A]);
        await stage.allow(undefined, 20);
        await stage.beginRead(A)();
        await written();
      });
    },
  },
  {
    // The same write must not be acknowledged.
    name: "write-during-round",
    owners: [A],
    world: { ...ATOMIC_WORLD, requestTimeoutMs: 1_000 },
    async play(stage) {
      await whileCopied(stage, async () => {
        stage.traffic.lose(votes(A, B));
        await stage.tryWrite([A]);
      });
    },
  },
  {
    // All clocks are set back after the key was reaped. Only the reap horizon keeps its revisions rising.
    name: "slow-clock-after-reap",
    owners: null,
    world: REAPING_WORLD,
    async play(stage) {
      const { world } = stage;
      await begin(stage);
      await reap(stage);
      for (const { index } of world.nodes) world.crash(index);
      for (const node of world.nodes) {
        node.jump(-600_000);
        world.boot(node.index);
      }
      await stage.allow();
      await stage.write([A]);
    },
  },
  {
    // B returns from a backup that has a value whose tombstone was reaped since.
    name: "restore-after-reap",
    owners: null,
    world: REAPING_WORLD,
    async play(stage) {
      await begin(stage);
      const backup = stage.world.node(B).disk.image();
      await reap(stage);
      stage.restore(B, backup);
      await stage.allow(undefined, 8_000);
      stage.traffic.lose(votes(B, Z));
      await stage.beginRead(B)();
    },
  },
  {
    // The value has expired by the time of B. C has not heard yet that all other clocks were set forward.
    name: "expiry-on-two-clocks",
    owners: [A, B, C],
    world: ATOMIC_WORLD,
    async play(stage) {
      await stage.write([A], STRICT_READ, "put", { ttlSeconds: 7 });
      stage.traffic.lose(({ kind, from }) => kind === "gossip" && from === C);
      for (const node of [Z, A, B, D]) stage.world.node(node).jump(4_000);
      await stage.allow();
      await stage.beginRead(B)();
      await stage.beginRead(C)();
    },
  },
  {
    // A uses up a term that is ahead of all clocks. B then takes the very next one.
    name: "term-used-up",
    owners: [A, B, C],
    world: { ...ATOMIC_WORLD, network: { ...NETWORK, nearMs: 0.1 } },
    async play(stage) {
      await beginAhead(stage);
      await stage.writeInTurn(A, TERM_STEPS - 1);
      const deaf = stage.traffic.lose(votes(B, A));
      await stage.write([B]);
      deaf.lift();
      await stage.write([A]);
      await stage.beginRead(C)();
    },
  },
  {
    // The last term is ahead of all clocks, so B and C both ask A for the very next one.
    name: "same-term",
    owners: [A, B, C],
    world: ATOMIC_WORLD,
    async play(stage) {
      const { traffic } = stage;
      await beginAhead(stage);
      traffic.lose(votes(B, C));
      traffic.lose(votes(C, B));
      const slow = traffic.hold(responses(B, A));
      const written = stage.beginWrite([B]);
      await stage.until("A has promised", () => slow.met() > 0);
      await stage.write([C]);
      slow.lift();
      await written();
    },
  },
  {
    // A refused write is sent again when its condition holds.
    name: "refusal-repeated",
    owners: [A, B, C],
    world: ATOMIC_WORLD,
    async play(stage) {
      await begin(stage);
      const repeat = await stage.writeRepeatably(A, {
        op: "put",
        value: "lock",
        condition: "absent",
      });
      await stage.write([A], STRICT_READ, "delete");
      repeat();
      await stage.allow(undefined, 100);
    },
  },
  {
    // A misses the delete of a counter, so its next add carries the deleted total.
    name: "add-after-missed-delete",
    owners: [A, B, C],
    world: COUNTER_WORLD,
    async play(stage) {
      await stage.write([A, B, C]);
      await stage.write([B, C], STRICT_READ, "delete");
      await stage.write([A, B]);
      await stage.read([B, C]);
    },
  },
  {
    // A deletes a counter whose add it has missed.
    name: "delete-after-missed-add",
    owners: [A, B, C],
    world: COUNTER_WORLD,
    async play(stage) {
      await stage.write([B, C]);
      await stage.write([A, B], STRICT_READ, "delete");
      await stage.read([B, C]);
    },
  },
] as const satisfies readonly Schedule[];
