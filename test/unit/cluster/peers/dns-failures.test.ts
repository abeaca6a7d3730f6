import { expect, test } from "bun:test";
import { TransportError } from "../../../../src/env/transport.ts";
import { MESSAGES } from "../../../support/peer-messages.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";
import { ALICE, BOB, CAROL, makeNode, OTHER_SECRET, TestWire, urlOf } from "./peer-harness.ts";

const dnsFailure = "the DNS lookup of bbbb failed (ENOTFOUND)";
const BLAMES_DNS = { outcome: "unreachable", code: "dns", message: expect.stringContaining("DNS") };

/** Alice writes to Bob, at whose address `other` runs. */
function write(other: Partial<Parameters<typeof makeNode>[0]>, through: TestWire["wire"]) {
  const clock = new VirtualClock();
  const wire = new TestWire();
  const { handle } = makeNode({ id: BOB, clock, wire, handlers: { write: () => [7] }, ...other });
  wire.handlers.set(urlOf(BOB), handle);
  wire.wire = through;
  const { client } = makeNode({ id: ALICE, clock, wire });
  return client
    .send(BOB, MESSAGES.write, [0], { timeoutMs: 1_000, queue: "direct" })
    .catch(({ outcome, code, message }) => ({ outcome, code, message }));
}

const toLastAddress: TestWire["wire"] = async (request, deliver) => ({
  ...(await deliver(request)),
  dnsFailure,
});

test("a failed lookup has its own code", async () => {
  const error = new TransportError(dnsFailure, { sent: false, isDns: true });
  expect(await write({}, () => Promise.reject(error))).toEqual(BLAMES_DNS);
});

test("a message that gives up before its hello learns of the lookup from the previous hello", async () => {
  const clock = new VirtualClock();
  const wire = new TestWire();
  makeNode({ id: BOB, clock, wire });
  const { client } = makeNode({ id: ALICE, clock, wire });
  const codes: string[] = [];
  for (const isDns of [true, false, false]) {
    const error = new TransportError(dnsFailure, { sent: false, isDns });
    wire.wire = ({ timeoutMs }) =>
      new Promise((_, reject) => void clock.after(timeoutMs, () => reject(error)));
    client.sendTo(urlOf(BOB), MESSAGES.write, [0], 2_000).catch(({ code }) => codes.push(code));
    await clock.run(clock.monotonicMs() + 10_000);
  }
  expect(codes).toEqual(["expired", "dns", "expired"]);
});

test("a peer is reached at its last address", async () => {
  expect(await write({}, toLastAddress)).toEqual([7]);
});

// Kubernetes gives the address of a deleted pod to another one.
test.each([
  ["another member", { id: CAROL }],
  ["a node with another secret", { secrets: [OTHER_SECRET] }],
])("%s at the last address is put down to DNS, not to the peer", async (_name, other) => {
  expect(await write(other, toLastAddress)).toEqual(BLAMES_DNS);
});
