import { expect, test } from "bun:test";
import { withBarrier } from "../../../../src/cluster/peers/server/durable-response.ts";
import { type MessageContext, PeerError } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { parseNodeId } from "../../../../src/core/base/ids.ts";

const CONTEXT: MessageContext = { from: parseNodeId("a".repeat(32)), timeoutMs: 700, diesMs: 0 };

function refuse(): never {
  throw new PeerError("refused", "promised", "A higher ballot was promised");
}

test("a response stays synchronous if nothing waits for the disk", () => {
  expect(
    withBarrier(
      () => [1],
      () => null,
    )([], CONTEXT),
  ).toEqual([1]);
  expect(() => withBarrier(refuse, () => null)([], CONTEXT)).toThrow(PeerError);
});

test("the barrier is taken after the handler, with the message's timeout", async () => {
  const steps: unknown[] = [];
  const handler = withBarrier(
    async () => [steps.push(await Promise.resolve("handled"))],
    (timeoutMs) => Promise.resolve(steps.push(timeoutMs) > 0),
  );
  expect([await handler([], CONTEXT), steps]).toEqual([[1], ["handled", 700]]);
});

test("a disk that syncs too late gives no refusal that claims that nothing was stored", async () => {
  for (const handle of [() => [1], refuse]) {
    const response = withBarrier(handle, () => Promise.resolve(false))([], CONTEXT);
    await expect(response).rejects.toMatchObject({ code: "internal" });
  }
});
