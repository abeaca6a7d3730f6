/** Clients on three whole nodes in virtual time, with the namespaces `atomic` and `counters`. */
import { type ClientOptions, createClient, type GyreClient } from "../../src/client/client.ts";
import type { LockClock } from "../../src/client/coordination/lock.ts";
import { unlessAborted } from "../../src/client/transport/signals.ts";
import type { NodeConfig } from "../../src/config/node-config.ts";
import { sleep } from "../../src/env/worker.ts";
import type { Sent } from "./client-world.ts";
import { seededRandom } from "./cluster-world.ts";
import { DistantCluster } from "./distant-cluster.ts";

type Deliver = () => Promise<Response>;
/** A batch of gets is a read too. */
type Watched = Omit<Sent, "cache"> & { readonly isRead: boolean };
export type Intercept = (request: Watched, deliver: Deliver) => Promise<Response>;

const NODES = 3;
export const ROUND_TRIP_MS = 10;
const plainly: Intercept = (_request, deliver) => deliver();

function isBatchOfGets(target: string, headers: Headers, body: ArrayBuffer | null): boolean {
  if (!target.startsWith("/v1/batch/") || headers.get("content-type") !== "application/json")
    return false;
  const { ops } = JSON.parse(new TextDecoder().decode(body ?? undefined));
  return ops.every(({ op }: { readonly op: string }) => op === "get");
}

export class ClientCluster {
  readonly nodes: DistantCluster;
  readonly lockClock: LockClock;
  readonly #random = seededRandom(7);

  static async start(config: Partial<NodeConfig> = {}): Promise<ClientCluster> {
    const nodes = await DistantCluster.start(["eu", "us", "ap"], ROUND_TRIP_MS, config);
    for (const settings of [{ kind: "atomic" }, { kind: "counters", windowSeconds: 3600 }]) {
      const init = {
        method: "PUT",
        headers: { "content-type": "application/json" },
        body: JSON.stringify(settings),
      };
      const response = await nodes.settle(
        nodes.live.fetch(`/v1/namespaces/${settings.kind}`, init),
      );
      if (!response.ok) throw new Error(await response.text());
    }
    await nodes.pass(3_000);
    return new ClientCluster(nodes);
  }

  constructor(nodes: DistantCluster) {
    const { clock } = nodes;
    this.nodes = nodes;
    this.lockClock = {
      nowMs: () => clock.monotonicMs(),
      after: (delayMs, act) => {
        const timer = clock.after(Math.max(0, delayMs), act);
        return () => timer.cancel();
      },
    };
  }

  /** Runs a test's body, while time passes. */
  run<T>(body: () => Promise<T>): Promise<T> {
    return this.nodes.settle(body());
  }

  sleep(delayMs: number): Promise<void> {
    return sleep(this.nodes.clock, delayMs);
  }

  /** A client of the atomic namespace that prefers the node `first`, and whose requests can be intercepted. */
  client(first = 0, options: Partial<ClientOptions> = {}): WatchedClient {
    const { clock, live } = this.nodes;
    const fetch = async (url: string, init: RequestInit): Promise<Response> => {
      const { port, pathname, search } = new URL(url);
      const [method, target, headers] = [
        init.method ?? "GET",
        pathname + search,
        new Headers(init.headers),
      ];
      const body = init.body === undefined ? null : await new Response(init.body).arrayBuffer();
      const deliver = () =>
        live.fetch(
          target,
          { method, headers, body: body?.byteLength ? body : null },
          Number(port) - 1,
        );
      const isRead = method === "GET" || isBatchOfGets(target, headers, body);
      client.sent.push({ method, target, headers, isRead });
      return await unlessAborted(
        client.intercept({ method, target, headers, isRead }, deliver),
        init.signal ?? undefined,
      );
    };
    const timeout = (delayMs: number): AbortSignal => {
      const controller = new AbortController();
      clock.after(delayMs, () => controller.abort(new DOMException("timed out", "TimeoutError")));
      return controller.signal;
    };
    const chance = (): number => (this.#random.bytes(1)[0] ?? 0) / 256;
    const made = createClient({
      endpoints: Array.from(
        { length: NODES },
        (_, i) => `http://node:${((first + i) % NODES) + 1}`,
      ),
      namespace: "atomic",
      world: {
        fetch,
        timeout,
        chance,
        nowMs: () => clock.monotonicMs(),
        sleep: (ms) => this.sleep(ms),
      },
      ...options,
    });
    const client: WatchedClient = Object.assign(made, {
      sent: [],
      intercept: plainly,
      onNextWrite: (act: (deliver: Deliver) => Promise<Response>) => {
        client.intercept = ({ isRead }, deliver) => {
          if (isRead) return deliver();
          client.intercept = plainly;
          return act(deliver);
        };
      },
    });
    return client;
  }

  stop(): Promise<void> {
    return this.nodes.settle(this.nodes.live.stop());
  }
}

export interface WatchedClient extends GyreClient {
  readonly sent: Watched[];
  /** Replaces the delivery of each request. `deliver` may be called any number of times. */
  intercept: Intercept;
  /** Intercepts only the next request that is not a read. */
  onNextWrite(act: (deliver: Deliver) => Promise<Response>): void;
}
