/** Which requests use the stream to a peer, and what happens to them when it fails. */
import { describe, expect, test } from "bun:test";
import { FRAME_BODY_BYTES_MAX } from "../../../../src/cluster/peers/wire/frames.ts";
import {
  type MessageKind,
  PeerError,
  type SendOptions,
  type WireFields,
} from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { MESSAGE_LIFE_MS, PEER_SESSION_LIFE_MS } from "../../../../src/core/base/limits.ts";
import type { Clock } from "../../../../src/env/clock.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import type {
  PeerReply,
  PeerRequest,
  StreamReader,
  UpgradeResponse,
} from "../../../../src/env/transport.ts";
import { MESSAGES } from "../../../support/peer-messages.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";
import {
  ALICE,
  BOB,
  delayed,
  makeNode,
  OTHER_SECRET,
  SECRET,
  TestWire,
  urlOf,
} from "./peer-harness.ts";

const ONE_WAY_MS = 5;
const BATCH: SendOptions = { timeoutMs: 5_000, queue: "batch" };

interface Outcome {
  /** "pending", and then how the request ended and after how many milliseconds. */
  text: string;
}

interface TestStream {
  readonly caller: StreamReader;
  readonly served: StreamReader;
  /** What arrives in place of a frame. */
  requests: (frame: Uint8Array) => readonly Uint8Array[];
  responses: (frame: Uint8Array) => readonly Uint8Array[];
  isClosed: boolean;
}

class StreamWire extends TestWire {
  readonly streams: TestStream[] = [];
  upgrades = 0;
  obstacle: "none" | "proxy without the path" | "proxy that swallows frames" = "none";
  readonly #clock: Clock;

  constructor(clock: Clock) {
    super();
    this.#clock = clock;
    this.wire = delayed(clock, ONE_WAY_MS);
  }

  async upgrade(request: PeerRequest, caller: StreamReader): Promise<UpgradeResponse> {
    this.upgrades++;
    const path = this.obstacle === "proxy without the path" ? "/unknown" : request.path;
    const { accept, ...response }: PeerReply = await this.call({ ...request, path });
    if (accept === undefined) return response;
    const later = (act: () => void): void => void this.#clock.after(ONE_WAY_MS, act);
    const pass = (to: StreamReader, frames: readonly Uint8Array[]): void => {
      for (const frame of frames) later(() => to.onData(frame));
    };
    const close = (): void => {
      if (!stream.isClosed) later(() => caller.onClose());
      stream.isClosed = true;
    };
    const stream: TestStream = {
      caller,
      served: accept({ write: (frame) => pass(caller, stream.responses(frame)), close }),
      requests: (frame) => (this.obstacle === "none" ? [frame] : []),
      responses: (frame) => [frame],
      isClosed: false,
    };
    this.streams.push(stream);
    const write = (frame: Uint8Array): void => pass(stream.served, stream.requests(frame));
    return { ...response, socket: { write, close } };
  }
}

/** Bob's handlers take [milliseconds to wait, bytes to respond with]. */
function world(obstacle: StreamWire["obstacle"] = "none") {
  const clock = new VirtualClock();
  const wire = new StreamWire(clock);
  wire.obstacle = obstacle;
  const state = { executed: 0, isFull: false };
  const handler = (fields: WireFields): Promise<WireFields> => {
    if (state.isFull) throw new DiskFullError("full");
    state.executed++;
    const [waitMs = 0, bytes = 0] = fields as readonly number[];
    return new Promise((resolve) => clock.after(waitMs, () => resolve([new Uint8Array(bytes)])));
  };
  const handlers = { write: handler, prepare: handler };
  const startBob = (secrets = [SECRET], seed = 1) =>
    makeNode({ id: BOB, clock, wire, handlers, secrets, seed });
  const bob = startBob();
  const alice = makeNode({ id: ALICE, clock, wire });
  const pass = (ms: number) => clock.run(clock.monotonicMs() + ms);
  const send = (fields: WireFields = [], options = BATCH, kind: MessageKind = MESSAGES.write) => {
    const sentMs = clock.monotonicMs();
    const outcome: Outcome = { text: "pending" };
    void alice.client
      .send(BOB, kind, fields, options)
      .then(
        () => "answered",
        (error: unknown) => (error instanceof PeerError ? `${error.outcome} ${error.code}` : "bug"),
      )
      .then((end) => {
        outcome.text = `${end} ${Math.round(clock.monotonicMs() - sentMs)}`;
      });
    return outcome;
  };
  const load = async (requests: number, everyMs = 20, ...what: Parameters<typeof send>) => {
    const outcomes: Outcome[] = [];
    for (let i = 0; i < requests; i++) {
      outcomes.push(send(...what));
      await pass(everyMs);
    }
    return outcomes;
  };
  const { stats } = alice.client;
  return { clock, wire, state, alice, bob, stats, startBob, pass, load };
}

async function streaming() {
  const made = world();
  await made.load(8);
  made.state.executed = 0;
  made.stats.framed = 0;
  return { ...made, stream: made.wire.streams[0] as TestStream };
}

const texts = (outcomes: readonly Outcome[]): string[] => outcomes.map(({ text }) => text);
const distinct = (outcomes: readonly Outcome[]): string[] => [...new Set(texts(outcomes))];

describe("a stream", () => {
  test("is opened to a busy peer without delaying a request, and carries all but one a second", async () => {
    const { wire, stats, load } = world();
    await load(1);
    expect(distinct(await load(10))).toEqual(["answered 10"]);
    wire.requests.length = 0;
    expect(distinct(await load(100))).toEqual(["answered 10"]);
    expect([stats.streams, wire.requests.length]).toEqual([1, 2]);
  });

  test("is not opened to an idle peer", async () => {
    const { wire, load } = world();
    await load(50, 500);
    expect(wire.upgrades).toBe(0);
  });

  test("carries nothing that is large, in another queue or not repeatable", async () => {
    const { stats, load } = await streaming();
    const outcomes = [
      ...(await load(1, 20, [0, 0, new Uint8Array(FRAME_BODY_BYTES_MAX)])),
      ...(await load(1, 20, [], { ...BATCH, isBulk: true })),
      ...(await load(1, 20, [], { ...BATCH, isHeavy: true })),
      ...(await load(1, 20, [], BATCH, MESSAGES.prepare)),
    ];
    expect([distinct(outcomes), stats.framed]).toEqual([["answered 10"], 0]);
  });

  test("returns responses in any order", async () => {
    const { stats, load } = await streaming();
    const outcomes = [...(await load(1, 20, [60])), ...(await load(1, 100))];
    expect(texts(outcomes)).toEqual(["answered 70", "answered 10"]);
    expect(stats.framed).toBe(2);
  });

  test("takes no request for a hundred round trips after one that is late", async () => {
    const { stats, load } = await streaming();
    await load(1, 60, [80]);
    await load(10, 100);
    expect(stats.framed).toBe(1);
    await load(3);
    expect(stats.framed).toBeGreaterThan(1);
  });

  test("goes on carrying the requests to a busy peer, which is as slow by HTTP", async () => {
    const { stats, load } = await streaming();
    await load(100, 20, [80]);
    const before = { ...stats };
    expect(distinct(await load(200, 20, [80]))).toEqual(["answered 90", "pending"]);
    // One request a second uses HTTP in any case.
    expect(stats.framed - before.framed).toBeGreaterThanOrEqual(195);
  });

  test.each([
    ["an idle peer", 0],
    ["a busy peer", 80],
  ])("leaves most requests to HTTP while it is the slower way to %s", async (_, workMs) => {
    const { clock, stream, stats, load } = await streaming();
    await load(100, 20, [workMs]);
    // Congestion holds each frame for 80 ms, which is too short for a resend.
    stream.requests = (frame) => {
      clock.after(ONE_WAY_MS + 80, () => stream.served.onData(frame));
      return [];
    };
    const before = { ...stats };
    await load(200, 20, [workMs]);
    expect(stats.framed - before.framed).toBeLessThan(30);
    expect([stats.resent, stream.isClosed]).toEqual([0, false]);
  });

  test("is held to its distance again once the peer is no longer busy", async () => {
    const { stats, load } = await streaming();
    await load(100, 20, [80]);
    await load(100, 100);
    await load(2, 60, [80]);
    const { framed } = stats;
    await load(8, 100);
    expect(stats.framed).toBe(framed);
  });

  test("leaves a large response to HTTP, and is bypassed for as long as such responses go on", async () => {
    const { stats, load } = await streaming();
    const outcomes = await load(100, 100, [0, FRAME_BODY_BYTES_MAX]);
    expect([distinct(outcomes), stats.framed]).toEqual([["answered 20", "answered 10"], 1]);
    await load(60, 100);
    expect(stats.framed).toBeGreaterThan(1);
  });

  test("does not carry a request for values to a distant peer, where a second round trip would show", async () => {
    const { stats, load } = await streaming();
    const asking = { ...MESSAGES.write, asksForValues: () => true };
    const outcomes = await load(5, 20, [0, FRAME_BODY_BYTES_MAX], BATCH, asking);
    expect([distinct(outcomes), stats.framed]).toEqual([["answered 10"], 0]);
  });

  test.each(["proxy without the path", "proxy that swallows frames"] as const)(
    "is tried ever more rarely with an obstacle, and costs no request and no log line: %s",
    async (obstacle) => {
      const { wire, alice, bob, stats, load } = world(obstacle);
      await load(1);
      expect(distinct(await load(600, 100))).toEqual(["answered 10"]);
      expect(wire.upgrades).toBeLessThanOrEqual(6);
      expect([stats.framed, stats.failures, alice.logger.lines, bob.logger.lines]).toEqual([
        0,
        0,
        [],
        [],
      ]);
      wire.obstacle = "none";
      await load(400, 100);
      expect(stats.streams).toBe(1);
    },
  );

  test("ends with its session", async () => {
    const { stream, stats, pass, load } = await streaming();
    await pass(PEER_SESSION_LIFE_MS - 1_000);
    await load(100);
    expect(stream.isClosed).toBe(true);
    expect(stats.streams).toBe(3);
  });

  test("is not used after a long pause, in which a NAT may have forgotten it", async () => {
    const { stream, pass, load } = await streaming();
    stream.requests = () => [];
    await pass(31_000);
    expect(distinct(await load(10))).toEqual(["answered 10"]);
  });
});

describe("a request on a stream", () => {
  test("is resent on a new connection if the stream is silent, and so are those behind it", async () => {
    const { stream, stats, pass, load } = await streaming();
    stream.requests = () => [];
    const outcomes = await load(20);
    expect(distinct(outcomes)).toEqual(["answered 110", "answered 10"]);
    await load(20, 100);
    expect(stats.streams).toBe(2);
    await pass(BATCH.timeoutMs);
    expect(stream.isClosed).toBe(true);
  });

  test("times out alone", async () => {
    const { stream, load } = await streaming();
    const outcomes = [
      ...(await load(1, 2, [80], { ...BATCH, timeoutMs: 30 })),
      ...(await load(1, 2)),
      ...(await load(1, 200, [60])),
    ];
    expect(texts(outcomes)).toEqual(["timeout timeout 30", "answered 10", "answered 70"]);
    expect(stream.isClosed).toBe(false);
  });

  test("gives up a silent stream even if its timeout is too short for a second copy", async () => {
    const { stream, load } = await streaming();
    stream.requests = () => [];
    const outcomes = await load(2, 50, [], { ...BATCH, timeoutMs: 30 });
    expect(texts(outcomes)).toEqual(["timeout timeout 30", "answered 10"]);
  });

  test("may have been executed if the stream breaks, whatever its second copy meets", async () => {
    for (const obstacle of ["full disk", "closed port"]) {
      const { stream, wire, state, pass, load } = await streaming();
      const [outcome] = await load(1, 7);
      if (obstacle === "full disk") state.isFull = true;
      else wire.handlers.delete(urlOf(BOB));
      stream.caller.onClose();
      await pass(50);
      expect([outcome?.text, state.executed]).toEqual([expect.stringMatching(/^timeout /), 1]);
    }
  });

  test("is executed once if the peer drains the stream before or after it arrives", async () => {
    const { stream, state, pass, load } = await streaming();
    const outcomes = await load(1, 7, [20]);
    stream.served.drain();
    outcomes.push(...(await load(1)));
    await pass(100);
    expect(texts(outcomes)).toEqual(["answered 30", "answered 33"]);
    expect([state.executed, stream.isClosed]).toEqual([2, true]);
  });

  test("is not executed again if it is replayed, and that ends the stream", async () => {
    const { stream, state, bob, load } = await streaming();
    stream.requests = (frame) => [frame, frame];
    expect(distinct(await load(1))).toEqual(["answered 10"]);
    expect([state.executed, stream.isClosed]).toEqual([1, true]);
    expect(bob.logger.count("peer-unauthorized")).toBe(1);
  });

  test("is not acknowledged by its own reflection", async () => {
    const { stream, wire, stats, load } = await streaming();
    wire.handlers.delete(urlOf(BOB));
    stream.requests = (frame) => {
      stream.caller.onData(frame);
      return [];
    };
    expect(distinct(await load(1))).toEqual(["timeout timeout 0"]);
    expect([stats.unauthenticatedResponses, stream.isClosed]).toEqual([1, true]);
  });

  test("is refused if it arrives after the lifetime of a message", async () => {
    const { stream, wire, state, bob, pass, load } = await streaming();
    wire.handlers.delete(urlOf(BOB));
    const held: Uint8Array[] = [];
    stream.requests = (frame) => held.splice(held.push(frame));
    await load(1);
    await pass(MESSAGE_LIFE_MS);
    for (const frame of held) stream.served.onData(frame);
    expect([state.executed, bob.logger.count("peer-message-late")]).toEqual([0, 1]);
  });

  test("follows a rotation of the secret: the peer serves it until it drops the old one", async () => {
    const { wire, stats, startBob, load } = await streaming();
    const restart = (seed: number, ...secrets: Uint8Array<ArrayBuffer>[]): void => {
      wire.streams.at(-1)?.served.drain();
      startBob(secrets, seed);
    };
    restart(2, OTHER_SECRET, SECRET);
    for (const outcome of distinct(await load(20))) expect(outcome).toMatch(/^answered/);
    expect(stats.streams).toBe(2);
    restart(3, OTHER_SECRET);
    const outcomes = await load(20, 200);
    for (const outcome of distinct(outcomes))
      expect(outcome).toMatch(/^(timeout|refused|unreachable) /);
    expect(stats.streams).toBe(2);
  });
});
