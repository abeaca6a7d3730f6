import { describe, expect, test } from "bun:test";
import type { GyreNode } from "../../../src/node.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { drawOptions } from "../draw-options.ts";
import { createNodes } from "../machines/sharing.ts";
import type { SimNode } from "../sim-node.ts";
import { ClockBook } from "./clock-book.ts";
import { type MachineSample, votesOfMachine } from "./heard-clocks.ts";

const HOUR_MS = 3_600_000;

/** Node 0 runs, and has sampled the clocks of nodes 1, 2 and so on. All are wrong by these amounts. */
function hearing(ownMs: number, ...peersMs: number[]) {
  const clock = new VirtualClock();
  const options = { ...drawOptions(1), nodes: 1 + peersMs.length, gateways: 0 };
  const nodes = createNodes(options);
  const [own, ...peers] = nodes as [SimNode, ...SimNode[]];
  const excused = new Set<string>();
  const book = new ClockBook({
    options: { ...options, skewMs: 0, driftPpm: 0 },
    clock,
    nodes,
    ledger: { keys: new Map() },
    count: () => undefined,
    excuse: (name) => excused.add(name),
  });
  const process: Pick<GyreNode, "clocks"> = { clocks: { observe: () => undefined } };
  book.booted(own, process);
  own.jump(ownMs);
  const sample = (at: number, wrongByMs: number): void =>
    process.clocks.observe(
      (peers[at] as SimNode).id,
      clock.wallMs() + wrongByMs,
      clock.monotonicMs(),
    );
  for (const [at, wrongByMs] of peersMs.entries()) sample(at, wrongByMs);
  /** Whether a second before and after the present are sure, once the states of the setup are over. */
  const isSureAfter = async (waitMs: number): Promise<boolean[]> => {
    await clock.run(clock.monotonicMs() + waitMs);
    const nowMs = clock.wallMs();
    return [
      book.isAhead(1, nowMs + 1_000, nowMs, nowMs),
      book.isPast(1, nowMs - 1_000, nowMs, nowMs),
    ];
  };
  return { book, clock, excused, sample, isSureAfter };
}

describe("the ground truth about clocks", () => {
  test.each([
    ["one wrong clock of three", [HOUR_MS, 0, 0], [true, true], []],
    ["one of two that is ahead", [HOUR_MS, 0], [true, true], []],
    ["one of two that is behind", [0, -HOUR_MS], [true, false], ["clocks evenly split"]],
    ["two of three that are ahead", [0, HOUR_MS, HOUR_MS], [false, true], ["most clocks wrong"]],
    ["a wrong clock alone", [HOUR_MS], [false, true], ["no other clock"]],
  ])("allows for %s only what the manual does", async (_, [ownMs = 0, ...peersMs], sure, names) => {
    const { isSureAfter, excused } = hearing(ownMs, ...peersMs);
    expect(await isSureAfter(1)).toEqual(sure);
    expect([...excused]).toEqual(names);
  });

  test("is strict again once the wrong sample is replaced", async () => {
    const { isSureAfter, sample } = hearing(HOUR_MS, HOUR_MS, 0);
    expect(await isSureAfter(1)).toEqual([false, true]);
    sample(0, 0);
    expect(await isSureAfter(1)).toEqual([true, true]);
  });

  test("leaves a node with its own clock when its samples have expired", async () => {
    const { isSureAfter } = hearing(HOUR_MS, 0, 0);
    expect(await isSureAfter(59_000)).toEqual([true, true]);
    expect(await isSureAfter(2_000)).toEqual([false, true]);
  });

  test("does not let a node without samples use its clock for atomic keys", () => {
    const { book, clock } = hearing(HOUR_MS);
    const nowMs = clock.wallMs();
    expect(book.errors("atomic", new Set())(nowMs, nowMs).endAheadMs).toBeLessThan(100);
  });
});

describe("the votes of a machine", () => {
  /** From the oldest sample to the newest. */
  function votes(hasLabel: boolean, ...wrongByMs: number[]): number[] {
    const samples = wrongByMs.map(
      (ms, at): MachineSample => ({ wrongByMs: ms, widthMs: 0, untilMs: at, hasLabel }),
    );
    return votesOfMachine(samples).map((vote) => vote.wrongByMs);
  }

  test("are its newest sample alone", () => {
    expect(votes(true, HOUR_MS, HOUR_MS, HOUR_MS)).toEqual([HOUR_MS]);
    expect(votes(true, HOUR_MS, HOUR_MS, 0)).toEqual([0]);
  });

  test("are each wrong sample from before its label, but only one right one", () => {
    expect(votes(false, HOUR_MS, HOUR_MS, 0)).toEqual([HOUR_MS, HOUR_MS]);
    expect(votes(false, 0, 0)).toEqual([0]);
  });
});
