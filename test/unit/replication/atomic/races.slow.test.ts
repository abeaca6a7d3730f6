import { expect, test } from "bun:test";
import { sleep } from "../../../../src/env/worker.ts";
import { seededRandom } from "../../../support/cluster-world.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";

const ROUND_TRIP_MS = 80;
const RACES = 60;

interface Tally {
  unknown: number;
  failed: number;
  /** Summed over all requests. */
  roundTrips: number;
}

/** In each race, two or three regions try to create one key, up to a round trip apart. */
async function race(foldedKeys: "none" | "cold", requestTimeoutMs: number): Promise<Tally> {
  const config = { foldedKeys, requestTimeoutMs };
  const c = await DistantCluster.start(["eu", "us", "ap"], ROUND_TRIP_MS, config);
  const json = { "content-type": "application/json" };
  const namespace = { method: "PUT", headers: json, body: '{"kind":"atomic"}' };
  await c.settle(c.live.fetch("/v1/namespaces/locks", namespace));
  await c.pass(3_000);
  const random = seededRandom(3);
  const tally = { unknown: 0, failed: 0, roundTrips: 0 };
  const create = async (key: number, at: number, delayMs: number): Promise<number> => {
    await sleep(c.clock, delayMs);
    const startMs = c.clock.monotonicMs();
    const init = { method: "PUT", headers: { "if-none-match": "*" }, body: String(at) };
    const response = await c.live.fetch(`/v1/kv/locks/${key}`, init, at);
    tally.roundTrips += (c.clock.monotonicMs() - startMs) / ROUND_TRIP_MS;
    if (response.status !== 503) return response.status;
    const { indeterminate } = (await response.json()) as { indeterminate: boolean };
    tally[indeterminate ? "unknown" : "failed"]++;
    return response.status;
  };
  for (let key = 0; key < RACES; key++) {
    const first = random.below(3);
    const racers = [0, 1, 2].slice(key % 2).map((step) => (first + step) % 3);
    const statuses = await c.settle(
      Promise.all(racers.map((at) => create(key, at, random.below(ROUND_TRIP_MS)))),
    );
    expect(statuses.filter((status) => status < 300).length).toBeLessThanOrEqual(1);
  }
  return tally;
}

// The first timeout is just long enough for folded writes.
test.each([900, 5_000])(
  "racing writers with a timeout of %d ms get no more unknown outcomes than with a prepare round",
  async (timeoutMs) => {
    const [folded, prepared] = [await race("cold", timeoutMs), await race("none", timeoutMs)];
    expect(folded.unknown).toBeLessThanOrEqual(prepared.unknown);
    expect(folded.failed).toBeLessThanOrEqual(prepared.failed);
    expect(folded.roundTrips).toBeLessThan(prepared.roundTrips);
  },
);
