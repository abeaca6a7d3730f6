import { expect, test } from "bun:test";
import { catchUp } from "../../../src/cluster/catch-up.ts";
import type { ClusterParts } from "../../../src/cluster/cluster-parts.ts";
import { PeerError } from "../../../src/cluster/peers/wire/peer-channel.ts";
import { sleep } from "../../../src/env/worker.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";

/** How long a starting node keeps asking a peer that always fails with this error. */
async function askedForMs(error: PeerError, state: "up" | "down"): Promise<number> {
  let nowMs = 0;
  const after = (ms: number, act: () => void): void => {
    nowMs += ms;
    queueMicrotask(act);
  };
  const env = { clock: { after, monotonicMs: () => nowMs }, logger: { debug: () => undefined } };
  const parts = {
    options: { self: "a", env },
    layouts: { current: () => ({ document: { voters: ["a", "b"] } }) },
    members: { get: () => ({ state }) },
    recovery: { fetchFrom: () => Promise.reject(error) },
  };
  await catchUp(parts as unknown as ClusterParts, true);
  return nowMs;
}

test("a starting node asks a slow peer for ten seconds, even one that it takes for down", async () => {
  for (const code of ["timeout", "expired", "overloaded", "peer_failing", "rehello"]) {
    const error = new PeerError("unreachable", code, "");
    const askedMs = [await askedForMs(error, "up"), await askedForMs(error, "down")];
    expect([code, askedMs]).toEqual([code, [10_000, 10_000]]);
  }
});

test("a starting node does not wait for a peer that refuses connections", async () => {
  expect(await askedForMs(new PeerError("unreachable", "unreachable", ""), "up")).toBe(0);
});

test("a slow voter is not asked again once a majority has responded", async () => {
  const clock = new VirtualClock();
  const asked: string[] = [];
  const fetchFrom = async (node: string): Promise<void> => {
    asked.push(node);
    if (node === "b") return;
    await sleep(clock, 1_500);
    throw new PeerError("timeout", "timeout", "");
  };
  const parts = {
    options: { self: "a", env: { clock, logger: { debug: () => undefined } } },
    layouts: { current: () => ({ document: { voters: ["a", "b", "c"] } }) },
    members: { get: () => ({ state: "up" }) },
    recovery: { fetchFrom },
    settings: { exchange: () => Promise.resolve() },
    tokens: { syncWith: () => Promise.resolve() },
  };
  await catchUp(parts as unknown as ClusterParts, true);
  await clock.run(20_000);
  expect(asked).toEqual(["b", "c"]);
});
