import { expect, test } from "bun:test";
import { SuccessorCheck } from "../../../../src/cluster/members/successor-check.ts";
import { PROBE } from "../../../../src/cluster/peers/wire/probe-message.ts";
import { RESTART_DUE } from "../../../../src/env/env.ts";

type Parts = ConstructorParameters<typeof SuccessorCheck>[0];

// Regression: at one address and with equal boot counters, the later directory needed a second restart.
test.each([
  [true, RESTART_DUE],
  [false, undefined],
])(
  "if the ended successor was outdated (%j), the cause of the exit is %j",
  async (isOutdated, cause) => {
    const heartbeat = { incarnation: 3, nonce: 7, counter: 1 };
    const causes: unknown[] = [];
    const check = new SuccessorCheck({
      self: "a".repeat(32),
      env: {
        logger: { error: () => undefined },
        failStop: (_: string, given: unknown) => causes.push(given),
      },
      identity: { incarnation: 3, unconfirmedSuccessor: { ...heartbeat, isOutdated } },
      members: { others: () => [{ entry: { id: "b".repeat(32) } }] },
      channel: {
        send: () => Promise.resolve(PROBE.response.encode({ ...heartbeat, isReached: false })),
      },
    } as unknown as Parts);
    await check.step();
    await check.step();
    expect(causes).toStrictEqual([cause]);
  },
);
