/** Default clients beside whole nodes in virtual time. Each region has one application process, with its own world. */
import { type ClientOptions, createClient, type GyreClient } from "../../src/client/client.ts";
import type { ClientWorld } from "../../src/client/contract/http.ts";
import { unlessAborted } from "../../src/client/transport/signals.ts";
import { sleep } from "../../src/env/worker.ts";
import { seededRandom } from "./cluster-world.ts";
import type { DistantCluster } from "./distant-cluster.ts";

const NEAR_ROUND_TRIP_MS = 0.4;

export interface Geography {
  /** Of each node. */
  readonly regions: readonly string[];
  readonly roundTripMs: number;
}

export class RegionalClients {
  /** The distinct regions. */
  readonly homes: readonly string[];
  readonly #cluster: DistantCluster;
  readonly #geography: Geography;
  readonly #worlds: ReadonlyMap<string, ClientWorld>;
  readonly #random = seededRandom(7);

  /** The processes are new: they know nothing of the nodes' health, and have spent no budget. */
  constructor(cluster: DistantCluster, geography: Geography) {
    this.#cluster = cluster;
    this.#geography = geography;
    this.homes = [...new Set(geography.regions)];
    this.#worlds = new Map(this.homes.map((home) => [home, this.#worldIn(home)]));
  }

  /** A new client that lists all nodes, beginning with the first one of its region. */
  create(home: string, options: Partial<ClientOptions> = {}): GyreClient {
    const { regions } = this.#geography;
    const first = regions.indexOf(home);
    return createClient({
      endpoints: regions.map((_, i) => `http://node:${((first + i) % regions.length) + 1}`),
      world: this.#worlds.get(home) as ClientWorld,
      ...options,
    });
  }

  #worldIn(home: string): ClientWorld {
    const { clock } = this.#cluster;
    return {
      fetch: (url, init) => unlessAborted(this.#carry(home, url, init), init.signal ?? undefined),
      nowMs: () => clock.monotonicMs(),
      wallMs: () => clock.wallMs(),
      sleep: (delayMs) => sleep(clock, delayMs),
      timeout: (delayMs) => {
        const controller = new AbortController();
        clock.after(delayMs, () => controller.abort(new DOMException("timed out", "TimeoutError")));
        return controller.signal;
      },
      chance: () => this.#random.below(2 ** 30) / 2 ** 30,
    };
  }

  /** A request that has left is executed, also if its client has given up meanwhile. */
  async #carry(home: string, url: string, init: RequestInit): Promise<Response> {
    const { clock, live } = this.#cluster;
    const { regions, roundTripMs } = this.#geography;
    const { port, pathname, search } = new URL(url);
    const node = Number(port) - 1;
    const oneWayMs = (regions[node] === home ? NEAR_ROUND_TRIP_MS : roundTripMs) / 2;
    const arrived = sleep(clock, oneWayMs);
    const bytes = init.body === undefined ? null : await new Response(init.body).arrayBuffer();
    await arrived;
    const request = {
      method: init.method ?? "GET",
      headers: new Headers(init.headers),
      body: bytes?.byteLength ? bytes : null,
    };
    const response = await live.fetch(pathname + search, request, node);
    await sleep(clock, oneWayMs);
    return response;
  }
}
