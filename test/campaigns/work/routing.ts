/**
 * Counts the peer requests of a put and a get, on three machines of one member and of four. A real routing client
 * stands beside each machine, and chooses keys at random. Each member gets as many callers, so that its messages can
 * travel in equally large batches. The counts repeat exactly.
 *
 *     node test/campaigns/work/routing.ts
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { createClient, type GyreClient } from "../../../src/client/client.ts";
import { routing } from "../../../src/client/routing/routing.ts";
import { VALUE, WorkCluster } from "./work-cluster.ts";

const RATIO_MAX = 1.5;
const CORES = 4;
/** For each member. */
const CALLERS = 21;
const KEYS = 20;
const REQUESTS = 80;

type Counts = Record<"put" | "get", number>;

async function measure(directory: string, cores: number): Promise<Counts> {
  const members = 3 * cores;
  const cluster = new WorkCluster(KEYS * members);
  await cluster.start(join(directory, `${cores}`), { cores, settledMs: 5_000 });
  const { urls, world, counts } = cluster;
  const clients = urls.map((endpoints) => createClient({ endpoints, routing, world, retries: 0 }));
  const peerRequests = async (
    send: (client: GyreClient, key: string) => Promise<unknown>,
  ): Promise<number> => {
    const before = counts.peerRequests;
    await cluster.call(CALLERS * members, REQUESTS * members, (caller, key) =>
      send(clients[caller % clients.length] as GyreClient, key),
    );
    const count = (counts.peerRequests - before) / (REQUESTS * members);
    // What follows from these calls must not count for the next ones.
    await cluster.pass(100);
    return count;
  };
  // This writes most keys, and the clients learn the owners meanwhile.
  await peerRequests((client, key) => client.put(key, VALUE));
  return {
    put: await peerRequests((client, key) => client.put(key, VALUE)),
    get: await peerRequests((client, key) => client.get(key)),
  };
}

async function main(): Promise<number> {
  const directory = mkdtempSync(join(tmpdir(), "gyre-work-"));
  try {
    const few = await measure(directory, 1);
    const many = await measure(directory, CORES);
    const verdicts = (["put", "get"] as const).map((name) => {
      const ratio = many[name] / few[name];
      const isMet = ratio <= RATIO_MAX;
      console.log(
        `${isMet ? "" : "FAILED "}${name} peerRequests: ${few[name].toFixed(3)} with 3 members, ` +
          `${many[name].toFixed(3)} with ${3 * CORES}: ${ratio.toFixed(2)} times, of at most ${RATIO_MAX}`,
      );
      return isMet;
    });
    const failed = verdicts.filter((isMet) => !isMet).length;
    console.log(`${verdicts.length - failed} passed, ${failed} failed`);
    return failed === 0 ? 0 : 1;
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

// The nodes' clock stands still, so they need no stop.
process.exit(await main());
