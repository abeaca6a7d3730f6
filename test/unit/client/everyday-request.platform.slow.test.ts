/** Counts the round trips between regions of the example application's authenticated request, in virtual time. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { DistantCluster } from "../../support/distant-cluster.ts";
import { type ExampleApp, type Limiter, loadExample } from "../../support/example-app.ts";
import { RegionalClients } from "../../support/regional-clients.ts";

const GEOGRAPHY = { regions: ["eu", "us", "ap"], roundTripMs: 80 };
const directory = mkdtempSync(join(tmpdir(), "gyre-everyday-"));
let cluster: DistantCluster;
let clients: RegionalClients;
let example: ExampleApp;

beforeAll(async () => {
  example = await loadExample(directory);
  cluster = await DistantCluster.start(GEOGRAPHY.regions, GEOGRAPHY.roundTripMs);
  clients = new RegionalClients(cluster, GEOGRAPHY);
  await cluster.settle(example.setUp(clients.create("eu")));
  await cluster.pass(5_000);
});
afterAll(async () => {
  await cluster.settle(cluster.live.stop());
  rmSync(directory, { recursive: true, force: true });
});

/** Returns the cookie. A sign-up would hash a password in real time, while the virtual time runs on. */
async function createTenant(id: string): Promise<string> {
  const { startSession } = await import(pathToFileURL(join(directory, "sessions.ts")).href);
  const gyre = clients.create("eu", { namespace: "board" });
  await gyre.putJson(`tenant:${id}:profile`, { name: "Ann", email: "ann@example.com" });
  return `session=${await startSession(gyre, id)}`;
}

let tenants = 0;

/** The median of each region, for one tenant whose requests come from these regions, one after the other. */
async function medianTrips(
  limiter: Limiter,
  homes: readonly string[],
  pauseMs: number,
): Promise<number[]> {
  const cookie = await cluster.settle(createTenant(String(++tenants).padStart(32, "0")));
  const trips = new Map(clients.homes.map((home) => [home, [] as number[]]));
  for (const [index, home] of homes.entries()) {
    if (home !== homes[index - 1]) await cluster.pass(pauseMs);
    const startMs = cluster.clock.monotonicMs();
    // As in a Worker, each request has a new client.
    const request = example.request(clients.create(home, { namespace: "board" }), cookie, limiter);
    const endMs = await cluster.settle(request.then(() => cluster.clock.monotonicMs()));
    trips.get(home)?.push(Math.round((endMs - startMs) / GEOGRAPHY.roundTripMs));
  }
  return [...trips.values()].map(median);
}

function median(counts: readonly number[]): number {
  return counts.toSorted((a, b) => a - b)[Math.floor(counts.length / 2)] ?? Number.NaN;
}

const IN_TURN = GEOGRAPHY.regions.flatMap((region): string[] => Array(5).fill(region));
const MIXED = Array(5).fill(GEOGRAPHY.regions).flat();

test("it takes one round trip from each region", async () => {
  expect(await medianTrips("local", IN_TURN, 1_100)).toEqual([1, 1, 1]);
  expect(await medianTrips("local", MIXED, 0)).toEqual([1, 1, 1]);
});

test("with a fixed limiter it takes two", async () => {
  expect(await medianTrips("fixed", IN_TURN, 1_100)).toEqual([2, 2, 2]);
});

// A busy atomic key has one writer, to which the other regions forward.
test("a fixed limit that all regions use at once takes three, except beside its writer", async () => {
  expect((await medianTrips("fixed", MIXED, 0)).toSorted()).toEqual([2, 3, 3]);
});
