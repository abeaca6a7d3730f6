/** What a node does about requests that a peer has not answered: it measures them, resends them, and pings. */
import { describe, expect, test } from "bun:test";
import { AwakeTimer } from "../../../../src/cluster/peers/caller/awake-timer.ts";
import {
  type MessageKind,
  PeerError,
  type SendOptions,
} from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { decodeRequest } from "../../../../src/cluster/peers/wire/peer-codec.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { type PeerResponse, TransportError } from "../../../../src/env/transport.ts";
import { MESSAGES } from "../../../support/peer-messages.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";
import { ALICE, BOB, delayed, makeNode, TestWire } from "./peer-harness.ts";

const BATCH: SendOptions = { timeoutMs: 5_000, queue: "batch" };
const DIRECT: SendOptions = { timeoutMs: 5_000, queue: "direct" };
const NEVER = new Promise<never>(() => undefined);

/** Alice has an open session with Bob, 10 ms away. His forwards take `forwardMs` more. */
async function world(forwardMs = 0) {
  const clock = new VirtualClock();
  const own = clock.clockFor();
  const wire = new TestWire();
  const bob = { isFull: false, isOverloaded: false, writeMs: 0 };
  const write = () => {
    if (bob.isFull) throw new DiskFullError("full");
    if (bob.isOverloaded) throw new PeerError("refused", "overloaded", "busy");
    if (bob.writeMs === 0) return [];
    return new Promise<[]>((resolve) => clock.after(bob.writeMs, () => resolve([])));
  };
  const forward = () => new Promise<[]>((resolve) => clock.after(forwardMs, () => resolve([])));
  makeNode({ id: BOB, clock, wire, handlers: { write, forward, scan: () => [], probe: () => [] } });
  const { client } = makeNode({ id: ALICE, clock: own, wire });
  const healthy = delayed(clock, 5);
  wire.wire = healthy;
  const pass = (ms: number) => clock.run(clock.monotonicMs() + ms);
  const send = (kind: MessageKind = MESSAGES.write, options = BATCH): Promise<string> =>
    client.send(BOB, kind, [], options).then(
      () => "answered",
      (error: unknown) => (error instanceof PeerError ? `${error.outcome} ${error.code}` : "bug"),
    );
  /** The next requests vanish. */
  const swallow = (requests: number): void => {
    let left = requests;
    wire.wire = (request, deliver): Promise<PeerResponse> =>
      left-- > 0 ? NEVER : healthy(request, deliver);
  };
  const sent = (kind: MessageKind): number =>
    wire.batches.filter(({ body }) => decodeRequest(body).flat[0] === kind.id).length;
  void send();
  await pass(100);
  wire.requests.length = 0;
  return { own, wire, client, bob, pass, send, swallow, sent };
}

describe("a peer's lag", () => {
  test("grows while it owes a response, and only a response clears it", async () => {
    const { client, pass, send, swallow } = await world();
    swallow(Number.POSITIVE_INFINITY);
    void send(MESSAGES.write, { ...BATCH, timeoutMs: 300 });
    await pass(100);
    expect([client.waitedMs(BOB), client.isOverdue(BOB)]).toEqual([100, false]);
    await pass(400);
    expect([client.waitedMs(BOB), client.isOverdue(BOB)]).toEqual([500, true]);
    swallow(0);
    void send();
    await pass(20);
    expect(client.waitedMs(BOB)).toBe(0);
  });

  test("ignores a request that is older than an answered one", async () => {
    const { client, pass, send, swallow } = await world();
    swallow(1);
    void send();
    await pass(20);
    void send();
    await pass(20);
    expect(client.waitedMs(BOB)).toBe(0);
  });

  test("leaves out a pause of this node, which resends nothing for it", async () => {
    const { own, client, pass, send, swallow } = await world();
    swallow(1);
    void send();
    await pass(1);
    own.stall(2_000);
    await pass(2_010);
    expect([client.isOverdue(BOB), client.stats.resent]).toEqual([false, 0]);
  });

  test("leaves out a pause whose late timer has not fired yet", () => {
    const timer = new AwakeTimer(new VirtualClock(), () => undefined);
    timer.arm(1_100, 1_000);
    expect([timer.awakeMs(400, 1_120), timer.awakeMs(400, 3_000)]).toEqual([720, 600]);
  });
});

describe("an overdue request", () => {
  test("is sent again on a new connection, and if that wins, so are the others", async () => {
    const { wire, client, pass, send, swallow } = await world();
    swallow(3);
    const outcomes: Promise<string>[] = [];
    for (let i = 0; i < 3; i++) {
      outcomes.push(send());
      await pass(5);
    }
    await pass(130);
    expect(await Promise.all(outcomes)).toEqual(["answered", "answered", "answered"]);
    const areTrials = wire.batches.slice(3).map(({ use }) => use?.deadForMs !== undefined);
    expect([areTrials, client.stats.resent]).toEqual([[true, false, false], 3]);
  });

  test("costs a peer that is stopped one more request a second", async () => {
    const { client, pass, send, swallow } = await world();
    swallow(Number.POSITIVE_INFINITY);
    for (let i = 0; i < 300; i++) {
      void send();
      await pass(10);
    }
    expect(client.stats.resent).toBe(3);
  });

  test("outlasts a second copy that an overloaded peer refuses, and no other is resent", async () => {
    const { client, bob, pass, send } = await world();
    bob.writeMs = 800;
    const outcomes: Promise<string>[] = [];
    for (let i = 0; i < 3; i++) {
      outcomes.push(send());
      await pass(10);
    }
    bob.isOverloaded = true;
    await pass(900);
    expect(await Promise.all(outcomes)).toEqual(["answered", "answered", "answered"]);
    expect(client.stats.resent).toBe(1);
  });

  test("tells the transport that its second copy has overtaken the first, unless the peer is only busy", async () => {
    const verdicts = async (fault: "lost" | "slow" | "overloaded"): Promise<boolean[]> => {
      const { wire, bob, pass, send, swallow } = await world();
      const told: boolean[] = [];
      if (fault === "lost") swallow(1);
      else bob.writeMs = 800;
      const carry = wire.wire;
      wire.wire = async (request, deliver) => {
        const response = await carry(request, deliver);
        if (request.use?.hasOvertaken) told.push(request.use.hasOvertaken(response));
        return response;
      };
      void send();
      await pass(10);
      bob.isOverloaded = fault === "overloaded";
      await pass(2_000);
      return told;
    };
    expect(await verdicts("lost")).toEqual([true]);
    expect(await verdicts("slow")).toEqual([false]);
    expect(await verdicts("overloaded")).toEqual([false]);
  });

  test("gets the refusal of its second copy when the first has failed", async () => {
    const { wire, bob, own, pass, send } = await world();
    const healthy = wire.wire;
    wire.wire = () => {
      wire.wire = healthy;
      return new Promise((_, reject) => own.after(500, () => reject(new Error("reset"))));
    };
    bob.isOverloaded = true;
    const outcome = send();
    await pass(600);
    expect(await outcome).toBe("timeout overloaded");
  });

  test("is not sent again while its response is arriving", async () => {
    const { wire, client, pass, send } = await world();
    wire.wire = ({ use }) => {
      use?.onHeard?.();
      return NEVER;
    };
    void send();
    await pass(3_000);
    expect(client.stats.resent).toBe(0);
  });

  test("is sent again if it is a scan, and never if it is a forward", async () => {
    const { pass, send, swallow, sent } = await world();
    swallow(2);
    const scan = send(MESSAGES.scan, DIRECT);
    void send(MESSAGES.forward, DIRECT);
    await pass(3_000);
    expect([await scan, sent(MESSAGES.scan), sent(MESSAGES.forward)]).toEqual(["answered", 2, 1]);
  });

  test("may have been executed, although its second copy is refused or cannot be sent", async () => {
    const { wire, bob, pass, send, swallow } = await world();
    bob.isFull = true;
    const once = send();
    await pass(50);
    swallow(1);
    const twice = send();
    await pass(2_000);
    let copies = 0;
    const { promise: first, reject } = Promise.withResolvers<PeerResponse>();
    const refused = new TransportError("refused", { sent: false });
    wire.wire = () => (copies++ === 0 ? first : Promise.reject(refused));
    const unsent = send();
    await pass(200);
    reject(refused);
    expect(await Promise.all([once, twice, unsent])).toEqual([
      "refused disk_full",
      "timeout timeout",
      "timeout timeout",
    ]);
  });
});

describe("a ping", () => {
  test("goes to a peer whose forward takes unusually long, and makes it lag", async () => {
    const { client, pass, send, swallow, sent } = await world();
    swallow(Number.POSITIVE_INFINITY);
    void send(MESSAGES.forward, DIRECT);
    await pass(90);
    expect([sent(MESSAGES.probe), client.waitedMs(BOB)]).toEqual([1, 60]);
  });

  test("is not sent while forwards take their usual time", async () => {
    const { wire, pass, send, sent } = await world(60);
    for (let i = 0; i < 20; i++) {
      if (i === 1) wire.requests.length = 0;
      void send(MESSAGES.forward, DIRECT);
      await pass(200);
    }
    expect([sent(MESSAGES.forward), sent(MESSAGES.probe)]).toEqual([19, 0]);
  });

  test("finds out that a peer is back which requests avoid", async () => {
    const { wire, client, pass, send, swallow } = await world();
    wire.wire = () => Promise.reject(new TransportError("reset", { sent: true }));
    void send();
    await pass(1_500);
    swallow(0);
    expect(client.isOverdue(BOB)).toBe(true);
    await pass(20);
    expect(client.isOverdue(BOB)).toBe(false);
  });
});

test("a cached key waits neither in nor behind the requests of cold ones", async () => {
  const { bob, pass, send } = await world();
  bob.writeMs = 1_000;
  for (let i = 0; i < 20; i++) {
    void send();
    await pass(2);
  }
  const outcomes: string[] = [];
  void send(MESSAGES.scan, { ...BATCH, isCached: true }).then((outcome) => outcomes.push(outcome));
  await pass(11);
  expect(outcomes).toEqual(["answered"]);
});

test("a peer that gets only cached keys is still found overdue", async () => {
  const { client, pass, send, swallow } = await world();
  swallow(Number.POSITIVE_INFINITY);
  void send(MESSAGES.write, { ...BATCH, isCached: true });
  await pass(200);
  expect(client.isOverdue(BOB)).toBe(true);
});

test("a heavy record shares no request with small ones", async () => {
  const { wire, pass, send } = await world();
  void Promise.all([send(), send(MESSAGES.write, { ...BATCH, isHeavy: true }), send()]);
  await pass(50);
  expect(wire.batches.map(({ body }) => decodeRequest(body).flat.length / 3).sort()).toEqual([
    1, 2,
  ]);
});
