import { expect, test } from "bun:test";
import {
  PeerError,
  type WireFields,
  type WireValue,
} from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { decodeRequest } from "../../../../src/cluster/peers/wire/peer-codec.ts";
import { MESSAGES } from "../../../support/peer-messages.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";
import { ALICE, BOB, makeNode, TestWire } from "./peer-harness.ts";

type Sent = readonly [field: WireValue, group?: string, timeoutMs?: number];

/** Sends all in one event-loop turn, to a peer that refuses "no" and echoes everything else. */
async function sendAll(all: readonly Sent[]) {
  const clock = new VirtualClock();
  const wire = new TestWire();
  const forward = (fields: WireFields): WireFields => {
    if (fields[0] === "no") throw new PeerError("refused", "not_home", "no");
    return fields;
  };
  makeNode({ id: BOB, clock, wire, handlers: { forward } });
  const { client } = makeNode({ id: ALICE, clock, wire });
  const send = ([field, group, timeoutMs = 1_000]: Sent): Promise<unknown> =>
    client.send(BOB, MESSAGES.forward, [field], { timeoutMs, queue: "direct", group }).then(
      ([response]) => response,
      (error: PeerError) => error.code,
    );
  await send(["hello"]);
  wire.requests.length = 0;
  const responses = Promise.all(all.map(send));
  await clock.run(clock.monotonicMs() + 1);
  const sizes = wire.requests.map(({ body }) => decodeRequest(body).flat.length / 3);
  return { responses: await responses, sizes };
}

test("messages of one group share a request, and each gets its own response", async () => {
  const { responses, sizes } = await sendAll([[1, "a"], [2, "b"], ["no", "a"], [4], [5, "a"]]);
  expect(responses).toEqual([1, 2, "not_home", 4, 5]);
  expect(sizes).toEqual([1, 3, 1]);
});

test("a large or urgent message does not share a request", async () => {
  const { sizes } = await sendAll([
    [1, "a"],
    [new Uint8Array(20_000), "a"],
    [3, "a", 100],
  ]);
  expect(sizes).toEqual([1, 1, 1]);
});

test("the size of a group and the messages in flight are limited", async () => {
  const { responses, sizes } = await sendAll(Array.from({ length: 513 }, (_, i): Sent => [i, "a"]));
  expect(sizes).toEqual(Array(8).fill(64));
  expect(responses.slice(-2)).toEqual([511, "overloaded"]);
});
