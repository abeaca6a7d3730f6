import { expect, test } from "bun:test";
import { systemCrypto } from "../../../../runtimes/system/system-crypto.ts";
import { GOSSIP, Gossip } from "../../../../src/cluster/members/gossip.ts";
import { NO_WAIT, wouldWait } from "../../../../src/cluster/peers/queues/read-bypass.ts";
import {
  type MessageHandler,
  type MessageKind,
  PeerError,
  type WireFields,
} from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { decodeRequest } from "../../../../src/cluster/peers/wire/peer-codec.ts";
import { PEER_INFLIGHT_MAX, PEER_QUEUE_ITEMS_MAX } from "../../../../src/core/base/limits.ts";
import { TransportError } from "../../../../src/env/transport.ts";
import { within } from "../../../../src/env/worker.ts";
import { MESSAGES } from "../../../support/peer-messages.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";
import { ALICE, BOB, delayed, makeNode, TestWire } from "./peer-harness.ts";

const { read: READ, write: WRITE } = MESSAGES;

/** Bob is 10 ms from Alice. His writes, and reads of the key `hot`, wait for `fsync`. */
async function world(isBulk = false) {
  const clock = new VirtualClock();
  const wire = new TestWire();
  const fsync = Promise.withResolvers<WireFields>();
  const bob = { oneWayMs: 5, refusal: wouldWait() };
  const read: MessageHandler = ([key], { mustNotWait }) => {
    if (key !== "hot") return [];
    if (mustNotWait) throw bob.refusal;
    return fsync.promise;
  };
  const gossip: MessageHandler = (fields) =>
    GOSSIP.response.encode({ ...GOSSIP.request.decode(fields), wanted: [], wallMs: 7 });
  const later: MessageHandler = () => Promise.resolve([]);
  makeNode({
    id: BOB,
    clock,
    wire,
    handlers: {
      read,
      write: () => fsync.promise,
      vote: () => [],
      gossip,
      scan: later,
      piece: later,
    },
  });
  const { client } = makeNode({ id: ALICE, clock, wire });
  wire.wire = async (request, deliver) => {
    const response = await within(
      clock,
      request.timeoutMs,
      delayed(clock, bob.oneWayMs)(request, deliver),
    );
    if (response === undefined) throw new TransportError("timeout", { sent: true });
    return response;
  };
  const pass = (ms: number) => clock.run(clock.monotonicMs() + ms);
  const send = (kind: MessageKind, ...fields: WireFields) => {
    const sent = { state: "waiting" };
    client.send(BOB, kind, fields, { timeoutMs: 5_000, queue: "batch", isBulk }).then(
      () => Object.assign(sent, { state: "answered" }),
      (error: PeerError) => Object.assign(sent, { state: error.code }),
    );
    return sent;
  };
  const stateAfter = async (ms: number, kind: MessageKind, ...fields: WireFields) => {
    const sent = send(kind, ...fields);
    await pass(ms);
    return sent.state;
  };
  const fill = async (kind: MessageKind) => {
    for (let i = 0; i < PEER_INFLIGHT_MAX; i++) await stateAfter(20, kind, "hot");
  };
  const copies = () =>
    wire.batches.filter(({ body }) => decodeRequest(body).flat[0] === NO_WAIT.id).length;
  await stateAfter(100, READ, "old");
  return { clock, client, bob, fsync, pass, send, stateAfter, fill, copies };
}

test.each([false, true])(
  "a read overtakes the waiting messages of its request (bulk: %s)",
  async (isBulk) => {
    const { fsync, pass, send } = await world(isBulk);
    const sent = [send(WRITE), send(READ, "hot"), send(READ, "old")];
    await pass(200);
    expect(sent.map(({ state }) => state)).toEqual(["waiting", "waiting", "answered"]);
    fsync.resolve([]);
    await pass(10);
    expect(sent.map(({ state }) => state)).toEqual(["answered", "answered", "answered"]);
  },
);

test.each([READ, WRITE])(
  "a queue that is full of $name messages delays only the first read",
  async (kind) => {
    const { fill, stateAfter } = await world();
    await fill(kind);
    expect(await stateAfter(100, READ, "old")).toBe("answered");
    expect(await stateAfter(11, READ, "old")).toBe("answered");
  },
);

test("reads pass a full queue, and answered ones free their places in it", async () => {
  const { fill, pass, send, stateAfter } = await world();
  await fill(WRITE);
  for (let i = 1; i < PEER_QUEUE_ITEMS_MAX; i++) send(WRITE);
  await stateAfter(100, READ, "old");
  await pass(100);
  expect(await stateAfter(1, WRITE)).toBe("waiting");
  expect(await stateAfter(1, WRITE)).toBe("overloaded");
  expect(await stateAfter(11, READ, "old")).toBe("answered");
});

test("reads pass while the peer is shed for writes that have timed out", async () => {
  const { stateAfter } = await world();
  for (let i = 0; i < 3; i++) await stateAfter(5_001, WRITE);
  expect(await stateAfter(1, WRITE)).toBe("peer_failing");
  expect(await stateAfter(11, READ, "old")).toBe("answered");
});

test("a peer with too many waiting messages still serves durable rows", async () => {
  const { client, pass, send, stateAfter } = await world();
  for (let round = 0; round < 4; round++) {
    for (let i = 0; i < PEER_QUEUE_ITEMS_MAX; i++) send(WRITE);
    await pass(7_000);
    await stateAfter(20, READ, "old");
  }
  expect(await stateAfter(11, READ, "hot")).toBe("overloaded");
  expect(await stateAfter(11, READ, "old")).toBe("answered");
  const direct = [MESSAGES.scan, MESSAGES.piece, WRITE].map((kind) =>
    client.send(BOB, kind, [], { timeoutMs: 100, queue: "direct" }).catch(({ code }) => code),
  );
  await pass(200);
  expect(await Promise.all(direct)).toEqual([[], [], "overloaded"]);
});

test.each([
  ["overloaded", "waiting"],
  ["stale_layout", "stale_layout"],
])("after its copy is refused with %s, a read is %s", async (code, state) => {
  const { bob, stateAfter, copies } = await world();
  bob.refusal = new PeerError("refused", code, "");
  expect([await stateAfter(1_000, READ, "hot"), copies()]).toEqual([state, 1]);
});

test("a healthy peer gets no copies, and one that is slow with everything gets few", async () => {
  const { bob, stateAfter, copies } = await world();
  for (let i = 0; i < 20; i++) await stateAfter(8, READ, "old");
  expect(copies()).toBe(0);
  bob.oneWayMs = 200;
  for (let i = 0; i < 20; i++) await stateAfter(500, READ, "old");
  expect(copies()).toBeLessThan(5);
});

test("noWait executes nothing but reads", async () => {
  const { stateAfter } = await world();
  for (const { id } of [WRITE, MESSAGES.vote, NO_WAIT]) {
    expect(await stateAfter(11, NO_WAIT, id, [1, 1, "key", "head"])).toBe("unknown_kind");
  }
  expect(await stateAfter(11, NO_WAIT, READ.id)).toBe("bad_message");
});

test("gossip passes a blocked queue, in rounds and outside them", async () => {
  const { clock, client, fill, pass } = await world();
  await fill(WRITE);
  const samples: number[] = [];
  const digest = new Uint8Array(16);
  const url = "http://alice:7070";
  const entry = [ALICE, 2, 1, 6, url, url, "eu", "a", 0, 1, 0, 0, 1, 0, 0, 43];
  const news = GOSSIP.request.decode([0, 1, digest, [entry], [], null, 0, digest]);
  const gossip = new Gossip({
    env: {
      clock,
      crypto: systemCrypto,
      random: { below: () => 0 },
      logger: { debug: () => undefined },
    },
    reachability: { note: () => undefined },
    links: { note: () => undefined, takeLoss: () => false },
    gate: { checkResponse: () => undefined, noteFailure: () => undefined },
    nonce: 1,
    channel: client,
    members: { merge: () => undefined, others: () => [{ entry: { ...news.entries[0], id: BOB } }] },
    suspicion: { accusations: () => [], goodRound: () => undefined },
    clocks: { wallMs: () => 0, observe: (_peer: unknown, wallMs: number) => samples.push(wallMs) },
    own: () => news.entries[0],
    freshness: () => news,
    onFreshness: () => undefined,
  } as never);
  void gossip.ask(BOB);
  await pass(100);
  expect(samples).toEqual([7]);
  gossip.round();
  await pass(100);
  expect(samples).toEqual([7, 7]);
});
