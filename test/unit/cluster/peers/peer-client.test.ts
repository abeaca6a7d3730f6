import { describe, expect, test } from "bun:test";
import {
  PeerError,
  type SendOptions,
  type WireFields,
  type WireValue,
} from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { decodeRequest } from "../../../../src/cluster/peers/wire/peer-codec.ts";
import {
  PEER_BODY_BYTES_MAX,
  PEER_INFLIGHT_MAX,
  PEER_QUEUE_BYTES_MAX,
  PEER_QUEUE_ITEMS_MAX,
  RECORD_ALONE_BYTES,
} from "../../../../src/core/base/limits.ts";
import type { Clock } from "../../../../src/env/clock.ts";
import {
  type PeerRequest,
  type PeerResponse,
  TransportError,
} from "../../../../src/env/transport.ts";
import { MESSAGES } from "../../../support/peer-messages.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";
import { ALICE, BOB, delayed, makeNode, type TestNode, TestWire, urlOf } from "./peer-harness.ts";

const MIB = 1 << 20;
const BATCH: SendOptions = { timeoutMs: 1_000, queue: "batch" };

interface World {
  readonly clock: VirtualClock;
  readonly wire: TestWire;
  readonly alice: TestNode;
}

function startBob(clock: VirtualClock, wire: TestWire): void {
  makeNode({ id: BOB, clock, wire, handlers: { write: (fields) => [fields[0] ?? null] } });
}

/** Alice, and a Bob who echoes the fields of a write. The session is open; no message has been sent. */
async function world(): Promise<World> {
  const clock = new VirtualClock();
  const wire = new TestWire();
  startBob(clock, wire);
  const alice = makeNode({ id: ALICE, clock, wire });
  await alice.client.send(BOB, MESSAGES.write, [0], { timeoutMs: 1_000, queue: "direct" });
  wire.requests.length = 0;
  return { clock, wire, alice };
}

function messagesIn(request: PeerRequest): readonly WireFields[] {
  const { flat } = decodeRequest(request.body);
  return flat.filter((_, index) => index % 3 === 2) as unknown as readonly WireFields[];
}

async function failure(response: Promise<WireFields>): Promise<PeerError> {
  const error = await response.then(
    () => new Error("was answered"),
    (reason: unknown) => reason,
  );
  if (!(error instanceof PeerError)) throw error;
  return error;
}

function outcomeOf(response: Promise<WireFields>): Promise<string> {
  return response.then(
    () => "answered",
    (error: unknown) => {
      if (!(error instanceof PeerError)) throw error;
      return `${error.outcome} ${error.code}`;
    },
  );
}

/** A wire that never responds, and counts the requests in flight. */
function stuck(world: World): void {
  world.wire.wire = () => new Promise<PeerResponse>(() => undefined);
}

describe("the batch queue", () => {
  test("carries all messages of one turn in one request, also those of promise jobs a little later", async () => {
    const { alice, clock, wire } = await world();
    const commit = Promise.resolve();
    const responses = Array.from({ length: 40 }, async (_, i) => {
      // Paths of different lengths lead from the commit to the fan-out.
      for (let jobs = i % 3; jobs > 0; jobs--) await commit;
      return alice.client.send(BOB, MESSAGES.write, [i], BATCH);
    });
    expect(await Promise.all(responses)).toEqual(Array.from({ length: 40 }, (_, i) => [i]));
    expect(wire.requests.length).toBe(1);
    expect(clock.monotonicMs()).toBe(0);
  });

  test("gives each message its own response when handlers finish out of order", async () => {
    const { clock, wire } = await world();
    const held: ((fields: WireFields) => void)[] = [];
    makeNode({
      id: BOB,
      clock,
      wire,
      handlers: {
        write: ([value]) =>
          new Promise((resolve) => {
            held.push(() => resolve([value ?? null]));
          }),
      },
    });
    const alice = makeNode({ id: ALICE, clock, wire });
    const responses = [1, 2, 3].map((value) =>
      alice.client.send(BOB, MESSAGES.write, [value], BATCH),
    );
    await clock.run(0);
    for (const release of held.toReversed()) release([]);
    expect(await Promise.all(responses)).toEqual([[1], [2], [3]]);
  });

  test("on a slow link keeps eight requests in flight, evenly spaced, and never more", async () => {
    const { alice, clock, wire } = await world();
    let underWay = 0;
    let most = 0;
    const sentAtMs: number[] = [];
    const slow = delayed(clock, 40);
    wire.wire = async (request, deliver) => {
      sentAtMs.push(clock.monotonicMs());
      most = Math.max(most, ++underWay);
      const response = await slow(request, deliver);
      underWay--;
      return response;
    };
    const responses: Promise<string>[] = [];
    for (let ms = 0; ms < 800; ms++) {
      responses.push(outcomeOf(alice.client.send(BOB, MESSAGES.write, [ms], BATCH)));
      await clock.run(ms + 1);
    }
    await clock.run(2_000);
    expect(new Set(await Promise.all(responses))).toEqual(new Set(["answered"]));
    expect(most).toBe(PEER_INFLIGHT_MAX);
    // Once the round trip of 80 ms is known: one request each 10 ms.
    const steady = sentAtMs.filter((ms) => ms > 300 && ms < 700);
    expect(steady.length).toBeGreaterThanOrEqual(38);
    expect(steady.length).toBeLessThanOrEqual(42);
  });

  test("on a fast link waits for the response, then sends the whole queue together", async () => {
    const { alice, clock, wire } = await world();
    wire.wire = delayed(clock, 0.25);
    const responses: Promise<string>[] = [];
    for (let step = 0; step < 1_000; step++) {
      responses.push(outcomeOf(alice.client.send(BOB, MESSAGES.write, [step], BATCH)));
      await clock.run(step / 100);
    }
    await clock.run(100);
    expect(new Set(await Promise.all(responses))).toEqual(new Set(["answered"]));
    // 10 ms of messages over a link of half a millisecond.
    expect(wire.requests.length).toBeLessThanOrEqual(22);
  });

  test("sends at once when nothing is in flight", async () => {
    const { alice, clock, wire } = await world();
    const sentAtMs: number[] = [];
    wire.wire = (request, deliver) => {
      sentAtMs.push(clock.monotonicMs());
      return delayed(clock, 5)(request, deliver);
    };
    for (const atMs of [100, 200, 300]) {
      await clock.run(atMs);
      const response = outcomeOf(alice.client.send(BOB, MESSAGES.write, [1], BATCH));
      await clock.run(atMs + 50);
      expect(await response).toBe("answered");
    }
    expect(sentAtMs).toEqual([100, 200, 300]);
  });

  test("a message that expires in the queue is never sent, and certainly not executed", async () => {
    const w = await world();
    const { alice, clock, wire } = w;
    stuck(w);
    const first = outcomeOf(alice.client.send(BOB, MESSAGES.write, [0], BATCH));
    await clock.run(1);
    // No round trip is known, so the pace is fast and the eight slots fill.
    const fillers: Promise<string>[] = [];
    for (let i = 0; i < 20; i++) {
      fillers.push(outcomeOf(alice.client.send(BOB, MESSAGES.write, [i], BATCH)));
      await clock.run(clock.monotonicMs() + 5);
    }
    expect(wire.requests.length - alice.client.stats.resent).toBe(PEER_INFLIGHT_MAX);
    const startMs = clock.monotonicMs();
    let endedMs = 0;
    const late = alice.client.send(BOB, MESSAGES.write, [777], { timeoutMs: 50, queue: "batch" });
    const outcome = outcomeOf(late).finally(() => {
      endedMs = clock.monotonicMs();
    });
    await clock.run(startMs + 60);
    expect([await outcome, endedMs - startMs]).toEqual(["unreachable expired", 50]);
    await clock.run(startMs + 2_000);
    expect(await first).toBe("timeout timeout");
    const sent = wire.requests.flatMap(messagesIn).map(([value]) => value);
    expect(sent).not.toContain(777);
    expect(alice.client.stats.expired).toBeGreaterThan(0);
    await Promise.all(fillers);
  });

  test("after a stall of the process, what expired meanwhile is dropped and not sent", async () => {
    const clock = new VirtualClock();
    let stalledMs = 0;
    // Time passes, but no timer has fired yet.
    const stalling: Clock = {
      wallMs: () => clock.wallMs(),
      monotonicMs: () => clock.monotonicMs() + stalledMs,
      after: (delayMs, act) => clock.after(delayMs, act),
      endOfTurn: (act) => clock.endOfTurn(act),
    };
    const wire = new TestWire();
    makeNode({ id: BOB, clock, wire, handlers: { write: () => [1] } });
    const alice = makeNode({ id: ALICE, clock: stalling, wire });
    await alice.client.send(BOB, MESSAGES.write, [0], BATCH);
    wire.requests.length = 0;
    const message = outcomeOf(
      alice.client.send(BOB, MESSAGES.write, [1], { timeoutMs: 50, queue: "batch" }),
    );
    stalledMs = 60;
    expect([await message, wire.requests.length]).toEqual(["unreachable expired", 0]);
  });

  test("a message that expires in flight may have been executed; its late response is ignored", async () => {
    const { alice, clock, wire } = await world();
    wire.wire = delayed(clock, 100);
    const responses = [30, 60, 1_000].map((timeoutMs) =>
      outcomeOf(alice.client.send(BOB, MESSAGES.write, [timeoutMs], { timeoutMs, queue: "batch" })),
    );
    await clock.run(1_000);
    expect(await Promise.all(responses)).toEqual([
      "timeout timeout",
      "timeout timeout",
      "answered",
    ]);
    // The session was opened over a fast wire, so this request is overdue.
    expect([wire.requests.length, alice.client.stats.resent]).toEqual([2, 1]);
  });

  test("refuses at once what does not fit the queue, by items and by bytes", async () => {
    const w = await world();
    stuck(w);
    const { alice, clock } = w;
    // Without a session everything waits in the queue.
    w.wire.handlers.delete(urlOf(BOB));
    const carl = makeNode({ id: ALICE, clock, wire: w.wire, seed: 3 });
    w.wire.handlers.set(urlOf(BOB), () => new Promise(() => undefined));
    const waiting: Promise<string>[] = [];
    for (let i = 0; i < PEER_QUEUE_ITEMS_MAX; i++) {
      waiting.push(outcomeOf(carl.client.send(BOB, MESSAGES.write, [i], BATCH)));
    }
    expect(await outcomeOf(carl.client.send(BOB, MESSAGES.write, [0], BATCH))).toBe(
      "refused overloaded",
    );
    const dora = makeNode({ id: ALICE, clock, wire: w.wire, seed: 4 });
    const large = new Uint8Array(MIB);
    for (let bytes = 0; bytes + MIB + 100 < PEER_QUEUE_BYTES_MAX; bytes += MIB + 100) {
      waiting.push(outcomeOf(dora.client.send(BOB, MESSAGES.write, [large], BATCH)));
    }
    expect(await outcomeOf(dora.client.send(BOB, MESSAGES.write, [large], BATCH))).toBe(
      "refused overloaded",
    );
    expect(carl.client.stats.overloaded + dora.client.stats.overloaded).toBe(2);
    await clock.run(10_000);
    expect(new Set(await Promise.all(waiting))).toEqual(new Set(["unreachable expired"]));
    alice.client.close();
  });

  test("sends a large record alone, and the messages around it without waiting for it", async () => {
    const { alice, clock, wire } = await world();
    wire.wire = delayed(clock, 10);
    const large = new Uint8Array(RECORD_ALONE_BYTES + 1);
    const responses = [1, large, 2, 3].map((value) =>
      outcomeOf(alice.client.send(BOB, MESSAGES.write, [value], BATCH)),
    );
    await clock.run(0);
    expect(wire.requests.map((request) => messagesIn(request).length)).toEqual([1, 1, 2]);
    await clock.run(100);
    expect(new Set(await Promise.all(responses))).toEqual(new Set(["answered"]));
  });

  test("splits the queue into requests of at most a megabyte and 1,024 messages", async () => {
    const { alice, clock, wire } = await world();
    const middling = new Uint8Array(200_000);
    const responses: Promise<string>[] = [];
    for (let i = 0; i < 20; i++) {
      responses.push(outcomeOf(alice.client.send(BOB, MESSAGES.write, [middling], BATCH)));
    }
    for (let i = 0; i < 1_500; i++) {
      responses.push(outcomeOf(alice.client.send(BOB, MESSAGES.write, [i], BATCH)));
    }
    await clock.run(10);
    expect(new Set(await Promise.all(responses))).toEqual(new Set(["answered"]));
    for (const request of wire.requests) {
      expect(request.body.length).toBeLessThanOrEqual(MIB + 1_000);
      expect(messagesIn(request).length).toBeLessThanOrEqual(1_024);
    }
    expect(wire.requests.length).toBeLessThanOrEqual(7);
  });

  test("refuses a message that no body can hold, and one that cannot be encoded", async () => {
    const { alice, wire } = await world();
    const huge = new Uint8Array(PEER_BODY_BYTES_MAX);
    const strange = (() => 1) as unknown as WireValue;
    for (const queue of ["batch", "direct"] as const) {
      const options = { timeoutMs: 1_000, queue };
      const tooLarge = await failure(alice.client.send(BOB, MESSAGES.write, [huge], options));
      expect([tooLarge.outcome, tooLarge.code]).toEqual(["refused", "too_large"]);
      expect(
        await failure(alice.client.send(BOB, MESSAGES.write, [strange], options)),
      ).toBeInstanceOf(PeerError);
    }
    expect(wire.requests.length).toBe(0);
    expect(await outcomeOf(alice.client.send(BOB, MESSAGES.write, [1], BATCH))).toBe("answered");
  });

  test("distinguishes messages that were certainly not sent from those that may have been", async () => {
    const { alice, wire } = await world();
    for (const [sent, outcome] of [
      [false, "unreachable"],
      [true, "timeout"],
    ] as const) {
      wire.wire = () => Promise.reject(new TransportError("broken", { sent }));
      const error = await failure(alice.client.send(BOB, MESSAGES.write, [1], BATCH));
      expect(error.outcome).toBe(outcome);
    }
  });

  test("refuses messages for a moment when a peer fails again and again, and tries it soon", async () => {
    const { alice, clock, wire } = await world();
    let isDead = true;
    const working = wire.wire;
    wire.wire = (request, deliver) =>
      isDead
        ? Promise.reject(new TransportError("refused", { sent: false }))
        : working(request, deliver);
    const tries: string[] = [];
    for (let i = 0; i < 200; i++) {
      tries.push(await outcomeOf(alice.client.send(BOB, MESSAGES.write, [i], BATCH)));
      await clock.run(clock.monotonicMs() + 50);
    }
    expect(tries[0]).toBe("unreachable unreachable");
    const shed = tries.filter((outcome) => outcome === "unreachable peer_failing").length;
    expect(shed).toBeGreaterThan(150);
    // 10 s with pauses of a second at most.
    expect(wire.requests.length).toBeGreaterThanOrEqual(10);
    isDead = false;
    const backMs = clock.monotonicMs();
    for (let outcome = ""; outcome !== "answered";) {
      await clock.run(clock.monotonicMs() + 10);
      outcome = await outcomeOf(alice.client.send(BOB, MESSAGES.write, [1], BATCH));
    }
    expect(clock.monotonicMs() - backMs).toBeLessThanOrEqual(1_010);
    expect(await outcomeOf(alice.client.send(BOB, MESSAGES.write, [1], BATCH))).toBe("answered");
  });

  test("what failed before a peer was started again is not held against it", async () => {
    for (const sign of ["gossip", "hello"]) {
      const { alice, clock, wire } = await world();
      const working = wire.wire;
      wire.wire = () => Promise.reject(new TransportError("refused", { sent: false }));
      for (let outcome = ""; outcome !== "unreachable peer_failing";) {
        await clock.run(clock.monotonicMs() + 10);
        outcome = await outcomeOf(alice.client.send(BOB, MESSAGES.write, [1], BATCH));
      }
      expect(alice.client.silentForMs(BOB)).toBeGreaterThan(0);
      wire.wire = working;
      startBob(clock, wire);
      if (sign === "gossip") alice.client.noteRestart(BOB);
      else await alice.client.send(BOB, MESSAGES.write, [1], { timeoutMs: 1_000, queue: "direct" });
      expect(alice.client.silentForMs(BOB)).toBe(0);
      expect(await outcomeOf(alice.client.send(BOB, MESSAGES.write, [1], BATCH))).toBe("answered");
    }
  });

  test("one broken connection counts as one failure, however many requests were in flight", async () => {
    const { alice, clock, wire } = await world();
    const working = wire.wire;
    const breaks: (() => void)[] = [];
    wire.wire = () =>
      new Promise((_, reject) => {
        breaks.push(() => reject(new TransportError("reset", { sent: true })));
      });
    const lost: Promise<string>[] = [];
    for (let i = 0; i < 8; i++) {
      lost.push(outcomeOf(alice.client.send(BOB, MESSAGES.write, [i], BATCH)));
      await clock.run(clock.monotonicMs() + 5);
    }
    expect(breaks.length).toBe(8);
    for (const end of breaks) end();
    expect(await Promise.all(lost)).toEqual(new Array(8).fill("timeout timeout"));
    wire.wire = working;
    expect(await outcomeOf(alice.client.send(BOB, MESSAGES.write, [1], BATCH))).toBe("answered");
  });

  test("messages with a timeout below the round trip do not count against the peer", async () => {
    const { alice, clock, wire } = await world();
    const far = delayed(clock, 40);
    wire.wire = (request, deliver) =>
      new Promise((resolve, reject) => {
        clock.after(request.timeoutMs, () => reject(new TransportError("late", { sent: true })));
        far(request, deliver).then(resolve, reject);
      });
    const hurried = { timeoutMs: 25, queue: "batch" } as const;
    for (const isMeasured of [false, true]) {
      expect(alice.client.roundTripMs(BOB) !== undefined).toBe(isMeasured);
      for (let i = 0; i < 4; i++) {
        const late = outcomeOf(alice.client.send(BOB, MESSAGES.write, [i], hurried));
        await clock.run(clock.monotonicMs() + 30);
        expect(await late).toBe("timeout timeout");
      }
      const response = outcomeOf(alice.client.send(BOB, MESSAGES.write, [1], BATCH));
      await clock.run(clock.monotonicMs() + 100);
      expect(await response).toBe("answered");
    }
  });

  test("acknowledgements do not wait for large values on a slow link, which are fetched separately", async () => {
    const clock = new VirtualClock();
    const wire = new TestWire();
    const value = new Uint8Array(8 * MIB);
    makeNode({ id: BOB, clock, wire, handlers: { write: () => [1], read: () => [value] } });
    const alice = makeNode({ id: ALICE, clock, wire });
    await alice.client.send(BOB, MESSAGES.write, [0], { timeoutMs: 1_000, queue: "direct" });
    const bytesPerMs = 12_500;
    let freeMs = 0;
    wire.wire = async (request, deliver) => {
      const response = await deliver(request);
      const nowMs = clock.monotonicMs();
      freeMs = Math.max(freeMs, nowMs) + response.body.length / bytesPerMs;
      await new Promise<void>((resolve) => {
        clock.after(freeMs - nowMs, resolve);
      });
      return response;
    };
    const options = { timeoutMs: 10_000, queue: "batch" } as const;
    const reads = Array.from({ length: 40 }, () =>
      alice.client.send(BOB, MESSAGES.read, [], options),
    );
    const read = Promise.all(reads.map(outcomeOf));
    const write = outcomeOf(alice.client.send(BOB, MESSAGES.write, [1], BATCH));
    await clock.run(clock.monotonicMs() + 500);
    expect(await write).toBe("answered");
    await clock.run(clock.monotonicMs() + 30_000);
    const outcomes = await read;
    // 100 Mbit/s carry 14 of them in 10 s.
    expect(outcomes.filter((outcome) => outcome === "answered").length).toBe(14);
  });

  test("a read queued for a retry expires at its own deadline", async () => {
    const clock = new VirtualClock();
    const wire = new TestWire();
    const value = new Uint8Array(8 * MIB);
    makeNode({ id: BOB, clock, wire, handlers: { write: () => [1], read: () => [value] } });
    const alice = makeNode({ id: ALICE, clock, wire });
    await alice.client.send(BOB, MESSAGES.write, [0], { timeoutMs: 1_000, queue: "direct" });
    let calls = 0;
    wire.wire = (request, deliver) =>
      calls++ === 0 ? deliver(request) : new Promise<PeerResponse>(() => undefined);
    const options = { timeoutMs: 10_000, queue: "batch" } as const;
    for (let i = 0; i < 40; i++)
      alice.client.send(BOB, MESSAGES.read, [], options).catch(() => undefined);
    let outcome = "waiting";
    const last = alice.client.send(BOB, MESSAGES.read, [], { ...options, timeoutMs: 300 });
    void outcomeOf(last).then((found) => {
      outcome = found;
    });
    await clock.run(clock.monotonicMs() + 500);
    expect(outcome).toBe("unreachable expired");
  });

  test("reports how long a peer has been silent, ignoring a single lost request", async () => {
    const { alice, clock, wire } = await world();
    const working = wire.wire;
    wire.wire = () => Promise.reject(new TransportError("gone", { sent: true }));
    expect(alice.client.silentForMs(ALICE)).toBe(0);
    const fails = async (): Promise<void> => {
      await outcomeOf(
        alice.client.send(BOB, MESSAGES.probe, [], { timeoutMs: 1_000, queue: "direct" }),
      );
      await clock.run(clock.monotonicMs() + 500);
    };
    await fails();
    expect(alice.client.silentForMs(BOB)).toBe(0);
    await fails();
    expect(alice.client.silentForMs(BOB)).toBe(1_000);
    await fails();
    expect(alice.client.silentForMs(BOB)).toBe(1_500);
    wire.wire = working;
    await outcomeOf(
      alice.client.send(BOB, MESSAGES.write, [1], { timeoutMs: 1_000, queue: "direct" }),
    );
    expect(alice.client.silentForMs(BOB)).toBe(0);
    expect([alice.client.lostRequests(BOB), alice.client.lostRequests(ALICE)]).toEqual([3, 0]);
  });

  test("measures round trips and percentiles of recent responses", async () => {
    const { alice, clock, wire } = await world();
    expect([alice.client.latencyMs(BOB, 99), alice.client.roundTripMs(BOB)]).toEqual([
      0,
      undefined,
    ]);
    for (let i = 0; i < 400; i++) {
      wire.wire = delayed(clock, i % 50 === 0 ? 50 : 2);
      const response = outcomeOf(alice.client.send(BOB, MESSAGES.write, [i], BATCH));
      await clock.run(clock.monotonicMs() + 200);
      await response;
    }
    expect(alice.client.latencyMs(BOB, 99)).toBe(100);
    expect(alice.client.latencyMs(BOB, 95)).toBe(4);
    expect(alice.client.roundTripMs(BOB)).toBeLessThan(20);
    expect(alice.client.roundTripMs(BOB)).toBeGreaterThanOrEqual(4);
  });
});

describe("the direct queue", () => {
  test("does not wait for batches, and expires at its own deadline", async () => {
    const w = await world();
    stuck(w);
    const { alice, clock, wire } = w;
    const once = { id: MESSAGES.write.id, name: "write", onDiskFull: "nothing-stored" } as const;
    const batched = outcomeOf(alice.client.send(BOB, once, [1], BATCH));
    await clock.run(1);
    wire.wire = delayed(clock, 5);
    const direct = outcomeOf(
      alice.client.send(BOB, MESSAGES.write, [2], { timeoutMs: 100, queue: "direct" }),
    );
    await clock.run(12);
    expect(await direct).toBe("answered");
    await clock.run(2_000);
    expect(await batched).toBe("timeout timeout");
  });

  test("does not wait for a hello longer than its time", async () => {
    const { clock, wire } = await world();
    const alice = makeNode({ id: ALICE, clock, wire });
    wire.wire = () => new Promise<PeerResponse>(() => undefined);
    let endedMs = 0;
    const probe = outcomeOf(
      alice.client.send(BOB, MESSAGES.probe, [], { timeoutMs: 70, queue: "direct" }),
    ).finally(() => {
      endedMs = clock.monotonicMs();
    });
    await clock.run(100);
    expect([await probe, endedMs]).toEqual(["unreachable expired", 70]);
  });
});

describe("a session that the peer has lost", () => {
  // Found by the simulator (seed 65): the peer had restarted, the second hello was lost, and a put forwarded to it was
  // answered long after its deadline.
  test("waits for a renewed hello no longer than the message has time", async () => {
    const { alice, clock, wire } = await world();
    makeNode({
      id: BOB,
      clock,
      wire,
      handlers: { write: (fields) => [fields[0] ?? null] },
      seed: 7,
    });
    wire.wire = (request, deliver) =>
      request.path.endsWith("/hello") ? new Promise(() => undefined) : deliver(request);
    const outcome = outcomeOf(
      alice.client.send(BOB, MESSAGES.write, [1], { timeoutMs: 500, queue: "direct" }),
    );
    const first = await Promise.race([outcome, clock.run(501).then(() => "not in time")]);
    expect(first).toBe("unreachable expired");
  });
});
