import { describe, expect, test } from "bun:test";
import { ClockMonitor } from "../../../../src/cluster/time/clock-monitor.ts";
import { type NodeId, parseNodeId } from "../../../../src/core/base/ids.ts";
import { SELF, votesOf } from "../../../support/clock-votes.ts";

const [A, B, C, D] = ["a", "b", "c", "d"].map((digit) => parseNodeId(digit.repeat(32))) as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];
const HOUR_MS = 3_600_000;

/** A node whose clocks the test sets. */
class Watched {
  wallMs = 1_000_000;
  monotonicMs = 500;
  isAlone = false;
  readonly said: string[] = [];
  readonly watch: ClockMonitor;

  constructor(labels: Record<NodeId, string> = {}) {
    const say = (event: string): void => void this.said.push(event);
    this.watch = new ClockMonitor(
      {
        clock: {
          wallMs: () => this.wallMs,
          monotonicMs: () => this.monotonicMs,
          after: () => ({ cancel: () => undefined }),
          endOfTurn: () => undefined,
        },
        logger: { debug: say, info: say, warn: say, error: say },
      },
      () => this.isAlone,
      votesOf(labels),
    );
  }

  correctionMs(): number {
    return this.watch.wallMs() - this.wallMs;
  }

  pass(ms: number): void {
    this.wallMs += ms;
    this.monotonicMs += ms;
  }

  /** The peer's clock is `aheadMs` ahead of the true time, which is this node's unless the test has set it wrong. */
  respond(peer: NodeId, aheadMs: number, roundTripMs = 20): void {
    const sentMs = this.monotonicMs;
    const peerMs = this.wallMs + roundTripMs / 2 + aheadMs;
    this.pass(roundTripMs);
    this.watch.observe(peer, peerMs, sentMs);
  }
}

describe("the offset of a node's clock", () => {
  test("raises no alarm after a sleep, in which the monotonic clock stopped", () => {
    for (const peers of [[A], [A, B], [A, B, C]]) {
      const node = new Watched();
      for (const peer of peers) node.respond(peer, 0);
      node.wallMs += 2 * HOUR_MS;
      node.pass(500);
      for (const peer of peers) {
        node.respond(peer, 0);
        expect([node.watch.isOff, node.correctionMs()]).toEqual([false, 0]);
      }
    }
  });

  test("is unknown until a peer has responded", () => {
    const node = new Watched();
    expect(node.watch.offsetMs()).toBeNull();
    expect(node.correctionMs()).toBe(0);
  });

  test("is measured from the median: one wrong peer does not change it", () => {
    const node = new Watched();
    node.respond(A, 10);
    node.respond(B, 20);
    node.respond(C, HOUR_MS);
    expect(node.watch.offsetMs()).toBe(20);
    expect(node.watch.isOff).toBe(false);
  });

  test("is zero in a cluster of three where another clock is wrong, and the full error on that node", () => {
    for (const wrongMs of [HOUR_MS, -HOUR_MS]) {
      const right = new Watched();
      for (const [peer, aheadMs] of [
        [A, 0],
        [B, wrongMs],
        [A, 0],
      ] as const) {
        right.respond(peer, aheadMs);
      }
      expect([right.watch.isOff, right.watch.givesWay]).toEqual([false, false]);
      expect(right.correctionMs()).toBe(0);
      expect(right.watch.confirmedWallMs()).toBe(right.wallMs);
      const wrong = new Watched();
      for (const peer of [A, B]) wrong.respond(peer, -wrongMs);
      expect([wrong.watch.givesWay, wrong.correctionMs()]).toEqual([true, -wrongMs]);
    }
  });

  test("is zero between two peers that are wrong in opposite directions", () => {
    const node = new Watched();
    for (const [peer, aheadMs] of [
      [A, 20 * HOUR_MS],
      [B, -30 * HOUR_MS],
    ] as const) {
      node.respond(peer, aheadMs);
    }
    expect([node.watch.isOff, node.correctionMs()]).toEqual([false, 0]);
    expect(node.watch.confirmedWallMs()).toBeNull();
  });

  test("compensates for the round trip, and ignores slow responses", () => {
    const node = new Watched();
    node.respond(A, 0, 600);
    expect(node.watch.offsetMs()).toBe(0);
    node.respond(B, 0, 1_001);
    node.respond(B, 9_000, 5_000);
    expect(node.watch.offsetMs()).toBe(0);
  });

  test("uses only samples from the last minute", () => {
    const node = new Watched();
    node.respond(A, 10_000);
    node.pass(60_001);
    expect(node.watch.offsetMs()).toBeNull();
  });
});

describe("the clock-offset alarm", () => {
  test("is raised beyond 5 s, says so once, and ends below 4 s", () => {
    const node = new Watched();
    for (const peer of [A, B]) node.respond(peer, 5_000);
    expect(node.watch.isOff).toBe(false);
    for (let i = 0; i < 3; i++) for (const peer of [A, B]) node.respond(peer, 5_001);
    expect(node.watch.isOff).toBe(true);
    for (const peer of [A, B]) node.respond(peer, 4_500);
    expect(node.watch.isOff).toBe(true);
    for (const peer of [A, B]) node.respond(peer, 3_999);
    expect(node.watch.isOff).toBe(false);
    expect(node.said).toEqual(["clock-offset", "clock-offset-over"]);
  });

  test("is raised by the first response after the local clock jumps, and corrects it", () => {
    const node = new Watched();
    for (const peer of [A, B, C]) node.respond(peer, 0);
    node.wallMs += 6 * HOUR_MS;
    expect(node.watch.offsetMs()).toBe(-6 * HOUR_MS);
    node.respond(A, -6 * HOUR_MS);
    expect(node.watch.givesWay).toBe(true);
    expect(node.correctionMs()).toBe(-6 * HOUR_MS);
  });

  test("corrects a node that is then cut off, until its peers say otherwise", () => {
    const node = new Watched();
    for (const peer of [A, B]) node.respond(peer, -HOUR_MS);
    for (const minutes of [1, 10, 600]) {
      node.pass(minutes * 60_000 + 1);
      expect(node.correctionMs()).toBe(-HOUR_MS);
    }
    expect(node.watch.givesWay).toBe(false);
    // Its clock is fixed while it is isolated.
    node.wallMs -= HOUR_MS;
    expect(node.correctionMs()).toBe(0);
    node.wallMs += HOUR_MS;
    // The first peer to return does not override the two earlier samples. Two new ones do.
    node.respond(A, -HOUR_MS - 100);
    expect(node.correctionMs()).toBe(-HOUR_MS);
    node.respond(C, -HOUR_MS - 100);
    expect(node.correctionMs()).toBe(-HOUR_MS - 100);
    for (const peer of [A, C]) node.respond(peer, 0);
    expect(node.watch.isOff).toBe(false);
    expect(node.correctionMs()).toBe(0);
  });

  test("keeps its correction after a sleep, when only one peer responds", () => {
    const node = new Watched();
    for (const peer of [A, B]) node.respond(peer, -HOUR_MS);
    node.wallMs += 8 * HOUR_MS;
    node.respond(A, -HOUR_MS);
    expect(node.correctionMs()).toBe(-HOUR_MS);
  });

  test("with one peer either clock may be wrong, so neither gives way", () => {
    const node = new Watched();
    node.respond(A, HOUR_MS);
    expect(node.watch.isOff).toBe(true);
    expect(node.watch.givesWay).toBe(false);
    expect(node.correctionMs()).toBe(0);
  });
});

describe("a jump of the local clock", () => {
  test("is ignored at once, counted, and accepted after a minute without peers", () => {
    for (const byMs of [HOUR_MS, -HOUR_MS]) {
      const node = new Watched();
      node.respond(A, 0);
      node.wallMs += byMs;
      expect([node.correctionMs(), node.watch.isUnsure]).toEqual([-byMs, byMs > 0]);
      node.pass(60_001);
      expect([node.correctionMs(), node.watch.isUnsure]).toEqual([0, false]);
      expect([node.watch.jumps, node.said]).toEqual([1, ["clock-jumped"]]);
    }
  });

  test("stays ignored when the only peer agrees with the time before it", () => {
    const node = new Watched();
    node.respond(A, 0);
    node.wallMs += HOUR_MS;
    node.respond(A, -HOUR_MS);
    node.pass(600_000);
    expect([node.correctionMs(), node.watch.isUnsure]).toEqual([-HOUR_MS, false]);
  });

  test("forward is accepted by a single node, and so is the way back", () => {
    const node = new Watched();
    for (const byMs of [HOUR_MS, -HOUR_MS]) {
      node.wallMs += byMs;
      expect(node.correctionMs()).toBe(0);
    }
  });

  test("to a wrong time that it has had before is no return, and is ignored again", () => {
    const node = new Watched();
    for (let round = 0; round < 3; round++) {
      node.respond(A, 0);
      node.wallMs += HOUR_MS;
      expect(node.correctionMs()).toBe(-HOUR_MS);
      node.wallMs -= HOUR_MS;
      expect(node.correctionMs()).toBe(0);
    }
  });

  test("back from a time that no peer has confirmed is ignored only by a single node", () => {
    for (const isAlone of [false, true]) {
      const node = Object.assign(new Watched(), { isAlone });
      node.wallMs -= HOUR_MS;
      expect(node.correctionMs()).toBe(isAlone ? HOUR_MS : 0);
    }
  });

  test("back is accepted by a single node if it corrects a jump forward", () => {
    const node = Object.assign(new Watched(), { isAlone: true });
    for (const byMs of [33 * HOUR_MS, -34 * HOUR_MS]) {
      node.wallMs += byMs;
      expect(node.correctionMs()).toBe(0);
    }
  });

  test("forward may be a sleep, so atomic keys need a new sample", () => {
    const node = new Watched();
    for (const peer of [A, B]) node.respond(peer, 0);
    expect(node.watch.isSampled).toBe(true);
    node.wallMs += 3_000;
    expect(node.watch.isSampled).toBe(false);
    node.respond(A, 0);
    expect([node.watch.isSampled, node.watch.agreed().passedMs]).toEqual([true, node.wallMs]);
  });

  test("together with one of four peers ends nothing early, although it looks like a sleep", () => {
    for (const refuting of [[], [B, C, D]]) {
      const node = new Watched();
      for (const peer of [A, B, C, D]) node.respond(peer, 0, 0);
      node.wallMs += HOUR_MS;
      for (const peer of refuting) node.respond(peer, -HOUR_MS, 0);
      node.respond(A, 0, 0);
      expect(node.watch.agreed().passedMs - node.wallMs).toBe(-HOUR_MS);
    }
  });

  test("that was a sleep starts nothing early, and ends values on time once most peers have responded", () => {
    const node = new Watched();
    for (const peer of [A, B, C, D]) node.respond(peer, 0, 0);
    node.wallMs += HOUR_MS;
    node.respond(A, 0, 0);
    expect(node.watch.agreed().startMs).toBe(node.wallMs);
    node.respond(B, 0, 0);
    expect(node.watch.agreed()).toEqual({ passedMs: node.wallMs, startMs: node.wallMs });
  });

  test("counts for reaping after an hour, however many follow it", () => {
    const node = new Watched();
    const lagMs = (): number => node.watch.wallMs() - node.watch.beforeJumpsMs();
    node.wallMs += 8 * HOUR_MS;
    expect(lagMs()).toBe(8 * HOUR_MS);
    node.pass(HOUR_MS);
    node.wallMs += HOUR_MS;
    expect(lagMs()).toBe(9 * HOUR_MS);
    node.pass(1);
    expect(lagMs()).toBe(HOUR_MS);
  });
});

test("stamps use the peers' time also below the alarm, and slow samples count", () => {
  const node = new Watched();
  for (const peer of [A, B]) node.respond(peer, -4_000, 1_500);
  expect([node.watch.isOff, node.watch.stampMs() - node.wallMs]).toEqual([false, -4_000 + 751]);
});

test("stamps from the future are all counted, and logged once an hour", () => {
  const node = new Watched();
  for (const pauseMs of [0, HOUR_MS - 1, 1]) {
    node.pass(pauseMs);
    node.watch.sawFutureStamp(HOUR_MS);
  }
  expect([node.watch.futureStamps, node.said.length]).toEqual([3, 2]);
});

describe("a wall clock that peers confirm", () => {
  test("is the local clock while near their median, and null without peers or after a jump", () => {
    const node = new Watched();
    expect(node.watch.confirmedWallMs()).toBeNull();
    node.respond(A, 4_000);
    expect(node.watch.confirmedWallMs()).toBe(node.wallMs);
    node.respond(B, 10);
    node.respond(C, -33 * HOUR_MS);
    expect(node.watch.confirmedWallMs()).toBe(node.wallMs);
    node.wallMs += 33 * HOUR_MS;
    expect(node.watch.confirmedWallMs()).toBeNull();
    node.wallMs -= 66 * HOUR_MS;
    expect(node.watch.confirmedWallMs()).toBeNull();
  });

  test("is null between two peers that disagree, if it matches neither", () => {
    const node = new Watched();
    node.respond(A, 20 * HOUR_MS);
    node.respond(B, -30 * HOUR_MS);
    expect(node.watch.confirmedWallMs()).toBeNull();
  });
});

describe("the clocks of machines with several nodes", () => {
  const errorsOf = (node: Watched): number[] => {
    const { passedMs, startMs } = node.watch.agreed();
    return [passedMs, startMs].map((ms) => Math.round((ms - node.wallMs) / HOUR_MS) + 0);
  };

  test("another machine has one vote", () => {
    const node = new Watched({ [A]: "big", [B]: "big", [C]: "big" });
    node.respond(D, 0);
    for (const peer of [A, B, C]) node.respond(peer, HOUR_MS);
    expect([errorsOf(node), node.watch.isOff]).toEqual([[0, 0], false]);
  });

  test("this machine has one vote, so two others outvote it", () => {
    const node = new Watched({ [SELF]: "big", [A]: "big", [B]: "big" });
    for (const peer of [C, D]) node.respond(peer, HOUR_MS);
    for (const peer of [A, B]) node.respond(peer, 0);
    expect([errorsOf(node), node.watch.givesWay]).toEqual([[1, 1], true]);
  });

  test("one other machine is not enough to give way to", () => {
    const node = new Watched({ [A]: "big", [B]: "big" });
    for (const peer of [A, B]) node.respond(peer, HOUR_MS);
    expect([errorsOf(node), node.watch.givesWay]).toEqual([[0, 1], false]);
  });

  test("a node of this machine confirms nothing, also if its label is learned late", () => {
    const labels: Record<NodeId, string> = { [SELF]: "here" };
    const node = new Watched(labels);
    node.respond(A, 0);
    expect(node.watch.isSampled).toBe(true);
    labels[A] = "here";
    node.respond(A, 0);
    expect([node.watch.isSampled, node.watch.confirmedWallMs()]).toEqual([false, null]);
  });

  test("a jump that only this machine's nodes share is not taken for a sleep", () => {
    const node = new Watched({ [SELF]: "here", [A]: "here" });
    for (const peer of [A, B, C]) node.respond(peer, 0);
    node.wallMs += HOUR_MS;
    node.respond(A, 0);
    expect([errorsOf(node), node.watch.isUnsure]).toEqual([[-1, -1], true]);
  });

  test("a sleep is noticed from any node of a machine that was sampled before", () => {
    const node = new Watched({ [A]: "there", [B]: "there" });
    for (const peer of [A, C, D]) node.respond(peer, 0);
    node.wallMs += HOUR_MS;
    node.respond(B, 0);
    expect([node.watch.isOff, node.correctionMs()]).toEqual([false, 0]);
  });
});
