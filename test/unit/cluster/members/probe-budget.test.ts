import { expect, test } from "bun:test";
import {
  PROBE_TOKENS_MIN,
  PROMPT_RESPONSE_MS,
} from "../../../../src/cluster/members/cluster-limits.ts";
import { ProbeBudget } from "../../../../src/cluster/members/probe-budget.ts";

const REFILL_MS = 100_000;

function setUp(peers = 2) {
  const state = { nowMs: 0, exchanges: 0 };
  const budget = new ProbeBudget({
    clock: { monotonicMs: () => state.nowMs },
    peers: () => peers,
    promptExchanges: () => state.exchanges,
    refillMs: REFILL_MS,
  });
  /** Offers more probes than there can be tokens. All take `tookMs`. Returns how many have started. */
  const wave = async (tookMs: number): Promise<number> => {
    const ends: (() => void)[] = [];
    budget.start(Array(1_000).fill(0), () => new Promise((resolve) => ends.push(resolve)));
    state.nowMs += tookMs;
    for (const end of ends) end();
    await new Promise((resolve) => setImmediate(resolve));
    return ends.length;
  };
  return { state, budget, wave };
}

test.each([
  [2, PROBE_TOKENS_MIN],
  [35, 18],
  [1_023, 512],
])("a node with %d peers has %d probes in flight at most", async (peers, probes) => {
  expect(await setUp(peers).wave(1)).toBe(probes);
});

test("prompt probes cost nothing, and slow ones use the budget up", async () => {
  const { wave } = setUp();
  expect(await wave(PROMPT_RESPONSE_MS)).toBe(PROBE_TOKENS_MIN);
  expect(await wave(PROMPT_RESPONSE_MS + 1)).toBe(PROBE_TOKENS_MIN);
  expect(await wave(1)).toBe(0);
});

test("each prompt gossip exchange earns a token back, and so does the refill", async () => {
  const { state, wave } = setUp();
  await wave(1_000);
  state.exchanges += 3;
  expect(await wave(1)).toBe(3);
  state.nowMs += REFILL_MS;
  expect(await wave(1)).toBe(4);
});

test("good times save no tokens for an overload", async () => {
  const { state, wave } = setUp();
  state.exchanges += 1_000;
  state.nowMs += 1_000 * REFILL_MS;
  expect([await wave(1_000), await wave(1_000)]).toEqual([PROBE_TOKENS_MIN, 0]);
});

test("a probe that fails passes its error on, and returns its token", async () => {
  const { budget, wave } = setUp();
  await expect(budget.run(() => Promise.reject(new Error("refused")))).rejects.toThrow("refused");
  expect(await wave(1)).toBe(PROBE_TOKENS_MIN);
});
