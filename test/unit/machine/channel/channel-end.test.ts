import { describe, expect, test } from "bun:test";
import { bytesToHex, utf8Decode, utf8Encode } from "../../../../src/core/base/bytes.ts";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import {
  CHANNEL_HUNG_MS,
  type ChannelCall,
  type ChannelError,
} from "../../../../src/env/local-channel.ts";
import { SHARED_PORT } from "../../../../src/machine/channel/channel-end.ts";
import { type Frame, FrameReader, FrameWriter } from "../../../../src/machine/channel/frames.ts";
import { MemoryChannel } from "../../../support/memory-channel.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

const ECHO = 1;
const HELD = 2;
const TEXT = utf8Encode("text");
const idOf = (index: number): NodeId => `node-${index}` as NodeId;

/** Follows a call: "pending", its response, "sent" or "not sent". */
function follow(call: Promise<Uint8Array>): { state: string } {
  const followed = { state: "pending" };
  call.then(
    (bytes) => {
      followed.state = utf8Decode(bytes);
    },
    (error: ChannelError) => {
      followed.state = error.sent ? "sent" : "not sent";
    },
  );
  return followed;
}

async function pair() {
  const clock = new VirtualClock();
  const machine = new MemoryChannel(clock, 2);
  const a = machine.join(0, idOf(0));
  const b = machine.join(1, idOf(1));
  const held: { call: ChannelCall; respond: (bytes: Uint8Array) => void }[] = [];
  b.handle(ECHO, (bytes) => bytes);
  b.handle(HELD, (_, call) => new Promise((respond) => void held.push({ call, respond })));
  const pass = (ms: number): Promise<void> => clock.run(clock.monotonicMs() + ms);
  await pass(1);
  return { clock, machine, a, b, held, pass };
}

describe("frames", () => {
  test("a frame has the documented bytes", () => {
    const writer = new FrameWriter();
    writer.add(2, 16, 7, 1000, utf8Encode("hi"));
    expect(bytesToHex(writer.take())).toBe("00000002021000000007408f4000000000006869");
  });

  test.each([1, 5, 18, 19, 4096, 1_000_000])("are the same in chunks of %d bytes", (step) => {
    const payloads = [0, 3, 70_000, 0, 17].map((length) => new Uint8Array(length).fill(length));
    const writer = new FrameWriter();
    for (const [id, payload] of payloads.entries()) writer.add(2, 1, id, 0.5, payload);
    const bytes = writer.take();
    const frames: Frame[] = [];
    const reader = new FrameReader((frame) => void frames.push(frame));
    for (let at = 0; at < bytes.length; at += step) reader.push(bytes.subarray(at, at + step));
    expect(frames).toEqual(
      payloads.map((payload, id) => ({ type: 2, kind: 1, id, sentMs: 0.5, payload })),
    );
  });
});

describe("the local channel", () => {
  test("the calls of one turn take one write, and so do their responses", async () => {
    const { machine, a, pass } = await pair();
    const before = machine.writes;
    const calls = ["x", "y", "z"].map((text) => follow(a.call(1, ECHO, utf8Encode(text), 100)));
    await pass(1);
    expect(calls.map(({ state }) => state)).toEqual(["x", "y", "z"]);
    expect(machine.writes - before).toBe(2);
    expect([a.nodeIdOf(1), a.indexOf(idOf(1)), a.indexOf(idOf(0))]).toEqual([idOf(1), 1, 0]);
  });

  test("a failure says whether a handler may have run", async () => {
    const { machine, a, b, pass } = await pair();
    b.handle(3, () => Promise.reject(new Error("a bug")));
    const calls = [HELD, 3, 4].map((kind) => follow(a.call(1, kind, TEXT, 1000)));
    await pass(1);
    machine.kill(1);
    await pass(1);
    calls.push(follow(a.call(1, ECHO, TEXT, 1000)));
    await pass(1);
    expect(calls.map(({ state }) => state)).toEqual(["sent", "sent", "not sent", "not sent"]);
    expect([a.isReachable(1), a.nodeIdOf(1)]).toEqual([false, undefined]);
  });

  test("a slow handler is no hang: only a call without silenceMs times out", async () => {
    const { a, held, pass } = await pair();
    const plain = follow(a.call(1, HELD, TEXT, 200));
    const patient = follow(a.call(1, HELD, TEXT, 200, { silenceMs: 200 }));
    await pass(10_000);
    expect([plain.state, patient.state, a.isReachable(1)]).toEqual(["sent", "pending", true]);
    expect(held.map(({ call }) => call.isGone)).toEqual([true, false]);
  });

  test("a hung member fails later calls at once, and knows their age when it runs again", async () => {
    const { machine, a, held, pass } = await pair();
    machine.freeze(1);
    const first = follow(a.call(1, HELD, TEXT, 5_000));
    await pass(CHANNEL_HUNG_MS + 100);
    const second = follow(a.call(1, ECHO, TEXT, 5_000));
    await pass(0);
    expect([first.state, second.state]).toEqual(["pending", "not sent"]);
    machine.thaw(1);
    await pass(1);
    expect(held[0]?.call.ageMs).toBe(CHANNEL_HUNG_MS + 100);
    expect(a.isReachable(1)).toBe(true);
  });

  test("the queue for a member that does not read is bounded", async () => {
    const { machine, a, pass } = await pair();
    machine.freeze(1);
    const megabyte = new Uint8Array(1024 * 1024);
    const calls = Array.from({ length: 20 }, () => follow(a.call(1, ECHO, megabyte, 5_000)));
    await pass(1);
    expect(calls.filter(({ state }) => state === "not sent")).toHaveLength(4);
  });

  test("a part waits for the one before it, and for no caller that has gone", async () => {
    const { a, held, pass } = await pair();
    let isGone = false;
    const takers: (() => void)[] = [];
    const onPart = (): Promise<void> => new Promise((take) => void takers.push(take));
    follow(a.call(1, HELD, TEXT, 5_000, { onPart, isGone: () => isGone }));
    await pass(1);
    const results: boolean[] = [];
    const send = () => held[0]?.call.sendPart(TEXT).then((isTaken) => results.push(isTaken));
    void send()?.then(send);
    await pass(200);
    expect(results).toEqual([]);
    takers[0]?.();
    await pass(200);
    isGone = true;
    await pass(200);
    expect(results).toEqual([true, false]);
  });

  test.each([true, false])(
    "leaving a shared port waits for another member if it stops: %s",
    async (stops) => {
      const { a, b, pass } = await pair();
      let hasLeft = false;
      a.beginStop();
      void a.leavePort(SHARED_PORT.http).then(() => {
        hasLeft = true;
      });
      await pass(50);
      if (stops) {
        b.beginStop();
        void b.leavePort(SHARED_PORT.https);
      }
      await pass(1_000);
      expect(hasLeft).toBe(!stops);
      void b.leavePort(SHARED_PORT.http);
      await pass(50);
      expect(hasLeft).toBe(true);
    },
  );

  test("a member drains after the other stopping members, and finishes the calls that it has", async () => {
    const { a, b, held, pass } = await pair();
    let isDrained = false;
    a.beginStop();
    b.beginStop();
    void b.drain(5_000).then(() => {
      isDrained = true;
      b.close();
    });
    await pass(1_000);
    const taken = follow(a.call(1, HELD, TEXT, 5_000));
    void a.drain(5_000);
    await pass(1_000);
    const refused = follow(a.call(1, ECHO, TEXT, 5_000));
    expect(isDrained).toBe(false);
    held[0]?.respond(TEXT);
    await pass(100);
    expect([taken.state, refused.state, isDrained]).toEqual(["text", "not sent", true]);
  });
});
