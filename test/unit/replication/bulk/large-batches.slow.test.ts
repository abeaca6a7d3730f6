/** Batches of 1,000 operations on whole nodes. All times are virtual. */
import { describe, expect, test } from "bun:test";
import { SLICE_FALLBACK_AFTER_MIN_MS } from "../../../../src/core/base/limits.ts";
import { type BatchResponse, DistantCluster } from "../../../support/distant-cluster.ts";

const ROUND_TRIP_MS = 200;
const SIX = ["eu", "eu", "us", "us", "ap", "ap"];
const THREE = ["eu", "eu", "eu"];
const KEYS = Array.from({ length: 1_000 }, (_, index) => `key-${index}`);
const GETS = KEYS.map((key) => ({ op: "get", key }));

function puts(fields: (index: number) => object = () => ({})): object[] {
  return KEYS.map((key, index) => ({ op: "put", key, value: btoa(key), ...fields(index) }));
}

function statuses({ results }: BatchResponse): number[] {
  return [...new Set(results.map(({ status }) => status))];
}

function expectValues({ results }: BatchResponse): void {
  expect(results.map(({ value = "" }) => atob(value))).toEqual(KEYS);
}

async function sendSingleGet(cluster: DistantCluster, at: number): Promise<void> {
  await cluster.settle(cluster.live.fetch("/v1/kv/default/other?consistency=one", {}, at));
}

describe("a batch of 1,000 operations", () => {
  test("takes one round trip between regions, two with idempotency keys, and three with conditions", async () => {
    const cluster = await DistantCluster.start(SIX, ROUND_TRIP_MS);
    const trips = ({ tookMs }: BatchResponse) => Math.round(tookMs / ROUND_TRIP_MS);
    const put = await cluster.batch(puts());
    const got = await cluster.batch(GETS, put.session);
    expectValues(got);
    const ifMatch = (index: number) => ({ ifMatch: got.results[index]?.etag });
    const swapped = await cluster.batch(puts(ifMatch), got.session);
    const stale = await cluster.batch(puts(ifMatch), swapped.session);
    // With small slices too.
    await sendSingleGet(cluster, 0);
    const keyed = await cluster.batch(puts((index) => ({ idempotencyKey: `once-${index}` })));
    const all = [put, got, swapped, stale, keyed];
    expect(all.map(statuses)).toEqual([[204], [200], [204], [412], [204]]);
    expect(all.map(trips)).toEqual([1, 1, 3, 2, 2]);
    await cluster.pass(2 * SLICE_FALLBACK_AFTER_MIN_MS);
    expect(await cluster.total("gyre_hints_sent_total")).toBe(0);
  });

  test("shares a few commits, and more of them while any node serves single requests", async () => {
    const cluster = await DistantCluster.start(THREE, 0);
    const commitsPerNode = async (): Promise<number> => {
      const before = await cluster.total("gyre_commits_total");
      expect(statuses(await cluster.batch(puts()))).toEqual([204]);
      return ((await cluster.total("gyre_commits_total")) - before) / THREE.length;
    };
    expect(await commitsPerNode()).toBeLessThan(8);
    await cluster.pass(1_000);
    await sendSingleGet(cluster, 2);
    expect(await commitsPerNode()).toBeGreaterThan(15);
    await cluster.pass(2_000);
    expect(await commitsPerNode()).toBeLessThan(8);
  });

  test("is hardly delayed by a silent owner", async () => {
    const cluster = await DistantCluster.start(THREE, 0);
    for (const silent of [1, 2]) {
      await sendSingleGet(cluster, 0);
      cluster.silent.add(silent);
      const put = await cluster.batch(puts((at) => ({ idempotencyKey: `${silent}-${at}` })));
      const got = await cluster.batch(GETS);
      expect(statuses(put)).toEqual([204]);
      expectValues(got);
      expect(put.tookMs + got.tookMs).toBeLessThan(600);
      cluster.silent.clear();
      await cluster.pass(10_000);
    }
  });

  test("of conditional puts moves to the next owners if a judge has stopped responding", async () => {
    const cluster = await DistantCluster.start(THREE, 0);
    await sendSingleGet(cluster, 0);
    cluster.silent.add(1);
    await cluster.batch(puts().slice(0, 1));
    await cluster.pass(300);
    const put = await cluster.batch(puts(() => ({ ifNoneMatch: '"none"' })));
    expect(statuses(put)).toEqual([204]);
  });

  test("starts all operations in time although those sent to a silent owner are stuck", async () => {
    const cluster = await DistantCluster.start(["eu", "eu", "eu", "eu", "eu", "eu"], 0);
    await sendSingleGet(cluster, 0);
    cluster.silent.add(1);
    const { results } = await cluster.batch(puts());
    const failed = KEYS.filter((_, index) => results[index]?.status !== 204);
    expect(JSON.stringify(results)).not.toContain("overloaded");
    expect(failed.length).toBeLessThan(KEYS.length / 2);
  });
});
