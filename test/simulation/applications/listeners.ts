/** The listeners of a world's processes, and their orderly stop in the steps of runtimes/startup/run-node.ts. */
import { sleep } from "../../../src/env/worker.ts";
import type { GyreNode } from "../../../src/node.ts";
import { received } from "../channel/arriving-bodies.ts";
import type { SeededRandom } from "../seeded-random.ts";
import type { SimMachine, SimNode } from "../sim-node.ts";
import type { SimProcess } from "../sim-process.ts";
import type { World } from "../world.ts";

/** As in runtimes/. */
const CLOSE_GRACE_MS = 5_000;
const PEERS_SETTLE_MS = 100;
const DRAIN_POLL_MS = 5;

export interface Sent {
  /** Without the body. */
  readonly head: Request;
  readonly body: Uint8Array<ArrayBuffer> | null;
}

export interface Reply {
  readonly status: number;
  readonly headers: Headers;
  readonly body: ArrayBuffer;
}

interface Listener {
  readonly process: SimProcess;
  isOpen: boolean;
  /** Each breaks the connection of a client's request that is under way. */
  readonly resets: Set<() => void>;
  peerRequests: number;
}

/** As Node's fetch reports it. */
function networkError(code: string, syscall: string): TypeError {
  return new TypeError("fetch failed", {
    cause: Object.assign(new Error(code), { code, syscall }),
  });
}

export class Listeners {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #byNode = new Map<SimNode, Listener>();

  /** REQUIRES: no node has started. */
  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#random = random;
    world.onBooted = (node, process) => {
      const listener = { process, isOpen: true, resets: new Set<() => void>(), peerRequests: 0 };
      this.#byNode.set(node, listener);
      const running = process.node as GyreNode;
      const peer: GyreNode["peer"] = (request) => {
        listener.peerRequests++;
        const response = running.peer(request);
        // Beside the response, because `finally` would delay it by a number of promise jobs that depends on the runtime.
        const ended = (): number => listener.peerRequests--;
        response.then(ended, ended);
        return response;
      };
      process.node = { ...running, peer };
    };
  }

  /** Hands the request to any member that listens on the machine's address. Rejects as fetch does. */
  serve(machine: SimMachine, sent: Sent): Promise<Reply> {
    const open = machine.nodes.map((node) => this.#of(node)).filter(({ isOpen }) => isOpen);
    if (open.length === 0) return Promise.reject(networkError("ECONNREFUSED", "connect"));
    const { process, resets } = this.#random.pick(open);
    const { promise, resolve, reject } = Promise.withResolvers<Reply>();
    const reset = (): void => reject(networkError("ECONNRESET", "read"));
    const respond = async (): Promise<void> => {
      const response = await this.#fetch(process, sent);
      const body = await response.arrayBuffer();
      if (process.alive) resolve({ status: response.status, headers: response.headers, body });
    };
    resets.add(reset);
    process.deliver(() => {
      respond().catch((error: unknown) => {
        if (process.alive) this.#world.violate("honest-responses", `no response: ${error}`);
      });
    });
    return promise.finally(() => resets.delete(reset));
  }

  kill(node: SimNode): void {
    const listener = this.#of(node);
    this.#world.crash(node.index);
    listener.isOpen = false;
    for (const reset of listener.resets) reset();
  }

  /** SIGTERM. */
  async stop(node: SimNode): Promise<void> {
    const listener = this.#of(node);
    const { process } = listener;
    const running = process.node as GyreNode;
    const channel = this.#world.channels?.endOf(node);
    channel?.beginStop();
    running.endWatches();
    listener.isOpen = false;
    await this.#drain(() => listener.resets.size === 0);
    await channel?.drain(CLOSE_GRACE_MS);
    this.#world.channels?.crashed(node);
    if (await running.announceStop()) await sleep(process.clock, PEERS_SETTLE_MS);
    process.acceptsPeers = false;
    await this.#drain(() => listener.peerRequests === 0);
    await running.stop();
    this.kill(node);
  }

  #fetch(process: SimProcess, { head, body }: Sent): Response | Promise<Response> {
    const world = this.#world;
    if (body === null) return world.fetch(process, head);
    const { request, info } = received(head, body, {
      arrival: "whole",
      random: this.#random,
      process,
    });
    if (world.channels !== null) return world.fetch(process, request);
    // With the bytes at hand the node reads no stream, for which runtimes need different numbers of promise jobs.
    return (process.node as GyreNode).fetch(request, info);
  }

  async #drain(isDone: () => boolean): Promise<void> {
    const world = this.#world;
    const endMs = world.nowMs + CLOSE_GRACE_MS;
    while (!isDone() && world.nowMs < endMs) await sleep(world.clock, DRAIN_POLL_MS);
  }

  #of(node: SimNode): Listener {
    return this.#byNode.get(node) as Listener;
  }
}
