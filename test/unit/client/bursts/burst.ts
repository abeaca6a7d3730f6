/** Runs bursts of calls through default clients against three healthy nodes, in virtual time. */
import { type ClientOptions, type GyreClient, GyreError } from "../../../../src/client/client.ts";
import { LockTimeoutError } from "../../../../src/client/coordination/lock.ts";
import { ClientCluster } from "../../../support/client-cluster.ts";
import { seededRandom } from "../../../support/cluster-world.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";
import { type Geography, RegionalClients } from "../../../support/regional-clients.ts";
import { ATOMIC, type KeyLoad, type Surroundings, type Workload } from "./workloads.ts";

/** Long enough for a request that its client has given up to end, and for its intents to be dropped. */
const AFTERMATH_MS = 11_000;
const BURST_MS_MAX = 120_000;

export interface Burst {
  readonly workload: Workload;
  readonly callers: number;
  readonly isOneKey: boolean;
  /** Otherwise all callers of a region share one client. */
  readonly hasClientForEachCall: boolean;
  readonly options?: Partial<ClientOptions>;
}

export interface Tally {
  readonly succeeded: number;
  readonly refused: number;
  /** The errors that are no clear refusal, with how often each came. */
  readonly unclear: Readonly<Record<string, number>>;
}

type Outcome = "succeeded" | "refused" | { readonly unclear: string };

/** A clear refusal says that the key was busy, and that nothing was written. */
function outcomeOf(error: unknown): Outcome {
  if (error instanceof LockTimeoutError) return "refused";
  if (!(error instanceof GyreError)) return { unclear: String(error) };
  if (error.indeterminate) return { unclear: `${error.code}, indeterminate` };
  const isBusy = error.contended || error.code === "overloaded";
  return isBusy ? "refused" : { unclear: `${error.code}: ${error.message}` };
}

function tallyOf(outcomes: readonly Outcome[]): Tally {
  const unclear: Record<string, number> = {};
  for (const outcome of outcomes)
    if (typeof outcome === "object") unclear[outcome.unclear] = (unclear[outcome.unclear] ?? 0) + 1;
  const count = (wanted: Outcome): number => outcomes.filter((each) => each === wanted).length;
  return { succeeded: count("succeeded"), refused: count("refused"), unclear };
}

export class BurstCluster {
  readonly #nodes: DistantCluster;
  readonly #geography: Geography;
  readonly #surroundings: Surroundings;
  readonly #random = seededRandom(99);
  #bursts = 0;

  static async start(geography: Geography): Promise<BurstCluster> {
    const nodes = await DistantCluster.start(geography.regions, geography.roundTripMs);
    const cluster = new BurstCluster(nodes, geography);
    await cluster.inVirtualTime(async (clients) => {
      const client = clients.create(clients.homes[0] as string);
      await client.createNamespace(ATOMIC, { kind: "atomic", transactions: true });
      await cluster.#surroundings.sleep(3_000);
    });
    return cluster;
  }

  constructor(nodes: DistantCluster, geography: Geography) {
    const timing = new ClientCluster(nodes);
    this.#nodes = nodes;
    this.#geography = geography;
    this.#surroundings = {
      lockClock: timing.lockClock,
      nowMs: () => nodes.clock.wallMs(),
      sleep: (delayMs) => timing.sleep(delayMs),
    };
  }

  /** While `body` runs, `Date.now` follows the nodes' clock and randomness is seeded. Writes and locks use both. */
  async inVirtualTime<T>(body: (clients: RegionalClients) => Promise<T>): Promise<T> {
    const { clock } = this.#nodes;
    const real = { now: Date.now, random: Math.random, fill: crypto.getRandomValues };
    const random = this.#random;
    crypto.getRandomValues = ((array: Uint8Array) => {
      new Uint8Array(array.buffer, array.byteOffset).set(random.bytes(array.byteLength));
      return array;
    }) as typeof real.fill;
    Math.random = () => random.below(2 ** 30) / 2 ** 30;
    Date.now = () => Math.floor(clock.wallMs());
    try {
      let isDone = false;
      const result = body(new RegionalClients(this.#nodes, this.#geography)).finally(() => {
        isDone = true;
      });
      const [, value] = await Promise.all([
        clock.runUntil(() => isDone, BURST_MS_MAX, "the burst to end"),
        result.then(
          (ended) => () => ended,
          (error) => () => Promise.reject(error),
        ),
      ]);
      return await value();
    } finally {
      Date.now = real.now;
      Math.random = real.random;
      crypto.getRandomValues = real.fill;
    }
  }

  /** All calls start at the same instant, on keys that no earlier burst has used. Fails if the stored state disagrees. */
  run(burst: Burst): Promise<Tally> {
    const { workload, callers, isOneKey } = burst;
    const { namespace } = workload;
    const name = `burst-${this.#bursts++}`;
    const loads = Array.from({ length: isOneKey ? 1 : callers }, (_, index) =>
      workload.on(`${name}:${index}`, this.#surroundings),
    );
    const loadOf = (caller: number): KeyLoad => loads[caller % loads.length] as KeyLoad;
    return this.inVirtualTime(async (clients) => {
      const bystander = new RegionalClients(this.#nodes, this.#geography).create(
        clients.homes[0] as string,
        { namespace },
      );
      await Promise.all(loads.map((load) => load.prepare?.(bystander)));
      const clientOf = clientsOf(clients, burst);
      const calls = Array.from({ length: callers }, (_, caller) =>
        loadOf(caller)
          .call(clientOf(caller), caller)
          .then((): Outcome => "succeeded", outcomeOf),
      );
      const disturbance = isOneKey ? loadOf(0).disturb?.(bystander) : undefined;
      const [outcomes] = await Promise.all([Promise.all(calls), disturbance]);
      const tally = tallyOf(outcomes);
      // An unclear result allows any state, and fails the test by itself.
      if (Object.keys(tally.unclear).length > 0) return tally;
      if (tally.refused > 0) await this.#surroundings.sleep(AFTERMATH_MS);
      const succeeded = [...outcomes.keys()].filter((caller) => outcomes[caller] === "succeeded");
      const succeededAt = (load: KeyLoad) => succeeded.filter((caller) => loadOf(caller) === load);
      await Promise.all(loads.map((load) => load.verify(bystander, succeededAt(load))));
      return tally;
    });
  }

  stop(): Promise<void> {
    return this.#nodes.settle(this.#nodes.live.stop());
  }
}

/** Two runs of a burst meet the same cluster and keys, so that only their options can make them differ. */
export async function runOnNewCluster(geography: Geography, burst: Burst): Promise<Tally> {
  const cluster = await BurstCluster.start(geography);
  try {
    return await cluster.run(burst);
  } finally {
    await cluster.stop();
  }
}

/** The callers are spread evenly over the regions. */
function clientsOf(clients: RegionalClients, burst: Burst): (caller: number) => GyreClient {
  const { homes } = clients;
  const create = (caller: number): GyreClient =>
    clients.create(homes[caller % homes.length] as string, {
      namespace: burst.workload.namespace,
      ...burst.options,
    });
  if (burst.hasClientForEachCall) return create;
  const shared = homes.map((_, index) => create(index));
  return (caller) => shared[caller % shared.length] as GyreClient;
}
