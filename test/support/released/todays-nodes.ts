/** Runs today's node in this process on released data directories. Peers reach each other without sockets. */
import { systemClock } from "../../../runtimes/system/system-clock.ts";
import { systemCrypto } from "../../../runtimes/system/system-crypto.ts";
import { createSystemFiles } from "../../../runtimes/system/system-files.ts";
import { createSystemRandom } from "../../../runtimes/system/system-random.ts";
import { parseSecrets } from "../../../src/config/config.ts";
import { memberDirectory } from "../../../src/config/config-members.ts";
import type { NodeConfig } from "../../../src/config/node-config.ts";
import { parseMachineId } from "../../../src/core/base/ids.ts";
import type { Env } from "../../../src/env/env.ts";
import type { SqliteDriver } from "../../../src/env/sqlite.ts";
import { type Transport, TransportError } from "../../../src/env/transport.ts";
import { createNode, type GyreNode } from "../../../src/node.ts";
import { openData } from "../../../src/offline/open-data.ts";
import type { Asked } from "../harness/requests.ts";
import { recordingLogger } from "../store-bench.ts";
import type { ReleasedMachine, ReleasedNode } from "./released-data.ts";

export const ORIGIN = "http://127.0.0.1:7070";
const HOUR_MS = 3_600_000;
const ALONE = { region: "eu", zone: "z1", peerUrl: "http://127.0.0.1:7071" };

/** Starts an hour after the fixture was made, so that nothing more has expired, whenever the test runs. */
export function clockAfter(madeAtMs: number): Env["clock"] {
  const startMs = systemClock.monotonicMs();
  return {
    ...systemClock,
    wallMs: () => madeAtMs + HOUR_MS + Math.floor(systemClock.monotonicMs() - startMs),
  };
}

/** Sends a request, by default a GET, with an access token; an empty one is not sent. */
export type GetWithToken = (path: string, token?: string, asked?: Asked) => Promise<Response>;

type World = Pick<Env, "clock" | "hasher"> & { readonly driver: SqliteDriver };

export class TodaysNodes {
  readonly #world: World;
  readonly #byPeerUrl = new Map<string, GyreNode>();
  readonly #transport: Transport = {
    call: async ({ url, path, auth, body }) => {
      const node = this.#byPeerUrl.get(url);
      if (node === undefined) throw new TransportError(`No node at ${url}`, { sent: false });
      // The receiver may free the body.
      return await node.peer({ path, auth, body: body.slice() });
    },
  };

  constructor(world: World) {
    this.#world = world;
  }

  /** Requests carry `defaultToken` unless they name another. */
  start(path: string, released: ReleasedNode, defaultToken = released.adminToken): GetWithToken {
    return this.#start(path, released, defaultToken, {});
  }

  /** Starts each member of the machine in `root`, without a supervisor. They talk to each other as peers. */
  startMembers(root: string, machine: ReleasedMachine): GetWithToken[] {
    const cores = machine.members.length;
    const first = machine.members.slice(0, 1).map(({ peerUrl }) => peerUrl);
    return machine.members.map(({ peerUrl }, stripe) =>
      this.#start(
        memberDirectory(root, stripe),
        { ...machine, place: { ...ALONE, zone: "z0", peerUrl } },
        machine.adminToken,
        {
          machine: parseMachineId(machine.label),
          stripe,
          cores,
          weight: 1 / cores,
          join: stripe === 0 ? [] : first,
        },
      ),
    );
  }

  #start(
    path: string,
    released: ReleasedNode,
    defaultToken: string | undefined,
    asMember: Partial<NodeConfig>,
  ): GetWithToken {
    const { clock, hasher, driver } = this.#world;
    const place = released.place ?? ALONE;
    const env: Env = {
      clock,
      hasher,
      logger: recordingLogger(),
      transport: this.#transport,
      random: createSystemRandom(),
      crypto: systemCrypto,
      failStop: (reason) => {
        throw new Error(reason);
      },
    };
    const files = createSystemFiles(driver);
    const node = createNode({
      runtime: "a test",
      config: {
        ...place,
        weight: 1,
        role: "storage",
        url: ORIGIN,
        join: [],
        bootstrapExpect: 1,
        partitions: 16,
        copies: 3,
        secrets: parseSecrets("the released secret", released.secret),
        cacheBytes: 1 << 20,
        durability: "power",
        corsOrigins: [],
        requestTimeoutMs: 5_000,
        gossipIntervalMs: 500,
        open: false,
        loopbackOnly: true,
        ...asMember,
      },
      env,
      data: openData({ ...env, path, files, driver, durability: "power" }),
    });
    this.#byPeerUrl.set(place.peerUrl, node);
    node.start();
    return async (target, token = defaultToken, asked = {}) => {
      const auth = token ? { authorization: `Bearer ${token}` } : {};
      const headers = { accept: "application/json", ...auth, ...asked.headers };
      return await node.fetch(new Request(ORIGIN + target, { ...asked, headers }));
    };
  }

  async stop(): Promise<void> {
    const nodes = [...this.#byPeerUrl.values()];
    this.#byPeerUrl.clear();
    await Promise.all(nodes.map((node) => node.stop()));
  }
}
