import { expect, test } from "bun:test";
import { FirstContact } from "../../../../src/cluster/members/first-contact.ts";
import type { Liveliness } from "../../../../src/cluster/members/member-entry.ts";
import type { Probe } from "../../../../src/cluster/peers/peer-client.ts";
import {
  PeerError,
  type SendOptions,
  type WireFields,
} from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { decodeRequest } from "../../../../src/cluster/peers/wire/peer-codec.ts";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { MESSAGES, type MessageName } from "../../../support/peer-messages.ts";
import { healthyProbeBudget } from "../../../support/probe-budget.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";
import { ALICE, BOB, makeNode, TestWire, urlOf } from "../peers/peer-harness.ts";

const DIRECT: SendOptions = { timeoutMs: 1_000, queue: "direct" };
const BATCH: SendOptions = { timeoutMs: 1_000, queue: "batch" };

/** Alice, and a Bob who responds to everything. Records the kinds of the messages that reach him, in order. */
function pair(checkFirstContact: (peer: NodeId, probe: Probe) => Promise<void>) {
  const clock = new VirtualClock();
  const wire = new TestWire();
  const echo = (fields: WireFields): WireFields => fields;
  makeNode({ id: BOB, clock, wire, handlers: { write: echo, gossip: echo, probe: echo } });
  const { client } = makeNode({ id: ALICE, clock, wire, checkFirstContact });
  const names = Object.keys(MESSAGES) as MessageName[];
  const sent = (): (string | undefined)[] =>
    wire.batches.flatMap(({ body }) =>
      decodeRequest(body)
        .flat.filter((_, at) => at % 3 === 0)
        .map((kind) => names.find((name) => MESSAGES[name].id === kind)),
    );
  return { client, wire, sent };
}

test("the first-contact check precedes any message, on every queue", async () => {
  const question = async (_peer: NodeId, probe: Probe) => void (await probe(["who?"], 1_000));
  for (const way of ["direct", "batch", "address"] as const) {
    const { client, sent } = pair(question);
    const first = (): Promise<WireFields> =>
      way === "address"
        ? client.sendTo(urlOf(BOB), MESSAGES.write, [1], 1_000)
        : client.send(BOB, MESSAGES.write, [1], way === "batch" ? BATCH : DIRECT);
    await Promise.all([first(), first()]);
    await first();
    expect(sent()[0]).toBe("probe");
    expect(sent().filter((kind) => kind === "probe")).toHaveLength(1);
    expect(sent().filter((kind) => kind === "write")).toHaveLength(3);
  }
});

test("a failed check sends nothing, and is repeated for the next message", async () => {
  let asked = 0;
  const { client, sent } = pair(async () => {
    if (++asked < 3) throw new PeerError("timeout", "timeout", "No answer");
  });
  for (const queue of [DIRECT, BATCH]) {
    await expect(client.send(BOB, MESSAGES.write, [1], queue)).rejects.toThrow("No answer");
  }
  expect(sent()).toEqual([]);
  await client.send(BOB, MESSAGES.probe, [1], DIRECT);
  expect(sent()).toEqual(["probe"]);
  await client.send(BOB, MESSAGES.write, [1], DIRECT);
  expect(asked).toBe(3);
});

// A conditional write that a node forwarded just after its restart was reported as perhaps stored.
test("a message whose check has timed out counts as certainly not sent", async () => {
  const { client } = pair(() => Promise.reject(new PeerError("timeout", "timeout", "No answer")));
  for (const queue of [DIRECT, BATCH]) {
    await expect(client.send(BOB, MESSAGES.write, [1], queue)).rejects.toMatchObject({
      outcome: "unreachable",
      code: "timeout",
    });
  }
});

/** What the check finds for these responses. */
async function found(
  respond: () => WireFields,
  isRestored = false,
): Promise<readonly (readonly [string, Liveliness])[]> {
  const heard: (readonly [string, Liveliness])[] = [];
  let isSuperseded = false;
  const clock = new VirtualClock();
  const contact = new FirstContact({
    self: ALICE,
    nonce: 1,
    clock,
    budget: healthyProbeBudget(clock),
    isRestored: () => isRestored,
    isSuperseded: () => isSuperseded,
    onTwin: (twin) => {
      isSuperseded = true;
      heard.push(["twin", twin]);
    },
    onFormer: (former) => heard.push(["former", former]),
    onAccepted: () => undefined,
    onWrongCluster: () => undefined,
  });
  const met = contact.with(
    BOB,
    async (fields) => {
      expect(fields).toEqual([ALICE]);
      expect(contact.interceptsProbe(BOB)).toBe(true);
      return respond();
    },
    urlOf(BOB),
  );
  if (isSuperseded || heard.length > 0) throw new Error("too early");
  const outcome = met.then(
    () => "met",
    (error: unknown) => (error as PeerError).code,
  );
  await clock.run(10_000);
  expect(await outcome).toBe(isSuperseded ? "superseded" : "met");
  expect(contact.interceptsProbe(BOB)).toBe(false);
  return heard;
}

test("the response distinguishes a live twin from a dead process, and a refusal passes the check", async () => {
  const known = { incarnation: 7, nonce: 5, counter: 3 };
  expect(await found(() => [7, 5, 3, true])).toEqual([["twin", known]]);
  expect(await found(() => [7, 5, 3, false])).toEqual([["former", known]]);
  // It was paused for a moment.
  const late = [false, true];
  expect(await found(() => [7, 5, 3, late.shift() ?? true], true)).toEqual([["twin", known]]);
  expect(await found(() => [7, 5, 3, false], true)).toEqual([["former", known]]);
  // The last heartbeats of an ended process arrive late.
  const spreading = [1, 2];
  expect(await found(() => [7, 5, spreading.shift() ?? 3, false], true)).toEqual([
    ["former", known],
  ]);
  // This process's own heartbeats have reached the peer through another.
  let counter = 0;
  expect((await found(() => [7, 1, counter++, false], true))[0]?.[0]).toBe("former");
  const refuse = (): never => {
    throw new PeerError("refused", "not_ready", "Not in a cluster yet");
  };
  expect(await found(refuse)).toEqual([]);
});

test("a client address is recognized, and the advice names the peer port", async () => {
  const problem = (type: string, detail: string) => JSON.stringify({ type, status: 404, detail });
  const responses: readonly (readonly [string, string])[] = [
    [problem("/docs#route_not_found", "Nodes speak to port 7171 here"), "port 7171 here"],
    [problem("/docs#not_found", "There is no such call"), "another port (--peer-listen"],
    [problem("/docs#x", "Nodes speak to port 7171000 here"), "another port (--peer-listen"],
    [problem("about:blank", "Nodes speak to port 7171 here"), "without proof"],
    ["<html>", "without proof"],
  ];
  for (const [body, message] of responses) {
    const rejected: string[] = [];
    const wire = new TestWire();
    wire.handlers.set(urlOf(BOB), async () => ({
      status: 404,
      auth: "",
      body: new TextEncoder().encode(body),
    }));
    const { client } = makeNode({
      id: ALICE,
      clock: new VirtualClock(),
      wire,
      onRejected: (url, reason) => rejected.push(`${url} ${reason}`),
    });
    await expect(client.sendTo(urlOf(BOB), MESSAGES.join, [], 1_000)).rejects.toThrow(message);
    expect(rejected.length).toBe(message === "without proof" ? 0 : 1);
  }
});
