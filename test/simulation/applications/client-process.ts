/** The process of an application: a default client in virtual time, beside one of the world's machines. */
import { createClient } from "../../../src/client/client.ts";
import type { ClientWorld } from "../../../src/client/contract/http.ts";
import { unlessAborted } from "../../../src/client/transport/signals.ts";
import { sleep } from "../../../src/env/worker.ts";
import { adapterStores, clientStores } from "../../support/applications/stores.ts";
import type { Application } from "../../support/applications/workload.ts";
import { machinesOf } from "../machines/sharing.ts";
import type { SeededRandom } from "../seeded-random.ts";
import type { SimMachine } from "../sim-node.ts";
import type { World } from "../world.ts";
import type { Listeners } from "./listeners.ts";

/** Its client lists all machines, nearest first, and knows nothing yet of their health. */
export function startApplication(
  world: World,
  listeners: Listeners,
  home: SimMachine,
  random: SeededRandom,
): Application {
  const { clock, options } = world;
  const distanceMs = (machine: SimMachine): number =>
    machine === home ? 0.1 : (options.network.farMs[home.region]?.[machine.region] as number);
  const byUrl = new Map(
    machinesOf(world.nodes)
      .sort((a, b) => distanceMs(a) - distanceMs(b))
      .map((machine) => [`http://machine-${machine.index}:7070`, machine]),
  );

  /** A request that has left is executed, also if its client has given up meanwhile. */
  const carry = async (url: string, init: RequestInit): Promise<Response> => {
    const { origin, pathname, search } = new URL(url);
    const machine = byUrl.get(origin) as SimMachine;
    const { method = "GET", headers = {} } = init;
    const head = new Request(url, { method, headers });
    // Both are drawn now: the order of the responses of one turn differs between runtimes.
    const thereMs = distanceMs(machine) * random.between(1, 1.5);
    const backMs = distanceMs(machine) * random.between(1, 1.5);
    const arrived = sleep(clock, thereMs);
    const body = init.body === undefined ? null : await new Response(init.body).bytes();
    await arrived;
    const line = `${method} ${pathname}${search} at machine ${machine.index}`;
    world.trace.add(world.nowMs, line);
    const served = listeners.serve(machine, { head, body });
    await Promise.allSettled([served]);
    await sleep(clock, backMs);
    const reply = await served;
    world.trace.add(world.nowMs, `${reply.status} for ${line}`);
    return new Response(reply.body.byteLength === 0 ? null : reply.body, reply);
  };

  const clientWorld: ClientWorld = {
    fetch: (url, init) => unlessAborted(carry(url, init), init.signal ?? undefined),
    // As on Node, where the client sees whether a request has left.
    sendsOnce: true,
    nowMs: () => clock.monotonicMs(),
    wallMs: () => clock.wallMs(),
    sleep: (delayMs) => sleep(clock, delayMs),
    after: (delayMs, act) => clock.after(delayMs, act).cancel,
    timeout: (delayMs) => {
      const controller = new AbortController();
      clock.after(delayMs, () => controller.abort(new DOMException("timed out", "TimeoutError")));
      return controller.signal;
    },
    chance: () => random.fraction(),
  };
  const client = createClient({ endpoints: [...byUrl.keys()], world: clientWorld });
  return { client, stores: [...clientStores(client), ...adapterStores(client)] };
}
