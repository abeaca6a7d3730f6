/** Three whole nodes in virtual time that can be starved, and a link to them that can be slow or cut. */
import type { ClientWorld } from "../../../../src/client/contract/http.ts";
import { unlessAborted } from "../../../../src/client/transport/signals.ts";
import { type Transport, TransportError } from "../../../../src/env/transport.ts";
import { sleep } from "../../../../src/env/worker.ts";
import type { NodeOptions } from "../../../../src/node.ts";
import type { SeededRandom } from "../../../simulation/seeded-random.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";
import type { NodeClock, VirtualClock } from "../../../support/virtual-clock.ts";

const ROUND_TRIP_MS = 20;
const PACKET_BYTES = 4_096;
/** What the sockets hold between a node and its reader. Marks that wait there grow old. */
const SOCKET_BYTES = 65_536;
const POLL_MS = 100;

export class Link {
  /** 0: the reader takes nothing. */
  bytesPerSecond = Number.POSITIVE_INFINITY;
  /** Resets the open streams. */
  readonly cuts = new Set<() => void>();
}

export class TroubledCluster {
  readonly nodes: DistantCluster;
  readonly #clocks: NodeClock[] = [];
  readonly #stalledUntilMs = [0, 0, 0];

  constructor() {
    this.nodes = new DistantCluster(["eu", "us", "ap"], ROUND_TRIP_MS, {}, (options, index) =>
      this.#starvable(options, index),
    );
  }

  get nowMs(): number {
    return this.nodes.clock.monotonicMs();
  }

  sleep(delayMs: number): Promise<void> {
    return sleep(this.nodes.clock, delayMs);
  }

  /** The node runs no timer, and takes no request and no response. */
  stall(index: number, durationMs: number): void {
    this.#stalledUntilMs[index] = this.nowMs + durationMs;
    this.#clocks[index]?.stall(durationMs);
  }

  /** The node with the index 0 is at `http://node:1`. */
  worldOf(link: Link, random: SeededRandom): ClientWorld {
    const { clock } = this.nodes;
    return {
      fetch: (url, init) => unlessAborted(this.#fetch(link, url, init), init.signal ?? undefined),
      timeout: (delayMs) => {
        const controller = new AbortController();
        clock.after(delayMs, () => controller.abort(new DOMException("timed out", "TimeoutError")));
        return controller.signal;
      },
      chance: () => random.fraction(),
      nowMs: () => clock.monotonicMs(),
      wallMs: () => clock.wallMs(),
      sleep: (delayMs, signal) => unlessAborted(this.sleep(delayMs), signal),
    };
  }

  #stallMs(index: number): number {
    return Math.max(0, (this.#stalledUntilMs[index] ?? 0) - this.nowMs);
  }

  async #running(index: number): Promise<void> {
    while (this.#stallMs(index) > 0) await this.sleep(this.#stallMs(index));
  }

  #starvable(options: NodeOptions, index: number): NodeOptions {
    const clock = (options.env.clock as VirtualClock).clockFor();
    this.#clocks[index] = clock;
    const call: Transport["call"] = async (request) => {
      const to = Number(new URL(request.url).port) - 1;
      try {
        if (this.#stallMs(to) > request.timeoutMs) {
          await this.sleep(request.timeoutMs);
          throw new TransportError("Timed out", { sent: true });
        }
        await this.#running(to);
        return await options.env.transport.call(request);
      } finally {
        await this.#running(index);
      }
    };
    return { ...options, env: { ...options.env, clock, transport: { call } } };
  }

  async #fetch(link: Link, url: string, { headers = {} }: RequestInit): Promise<Response> {
    const { port, pathname, search } = new URL(url);
    const index = Number(port) - 1;
    await this.sleep(ROUND_TRIP_MS);
    await this.#running(index);
    const response = await this.nodes.live.fetch(pathname + search, { headers }, index);
    return new Response(response.body && this.#carry(link, response.body), response);
  }

  #carry(link: Link, body: ReadableStream<Uint8Array>): ReadableStream<Uint8Array> {
    const socket = bufferOf(body).getReader();
    let isOpen = true;
    let cut = (): void => undefined;
    const close = (): void => {
      isOpen = false;
      link.cuts.delete(cut);
      void socket.cancel();
    };
    const source: UnderlyingDefaultSource<Uint8Array> = {
      start: (controller) => {
        cut = () => {
          close();
          controller.error(new TypeError("connection reset"));
        };
        link.cuts.add(cut);
      },
      pull: async (controller) => {
        const { done, value } = await socket.read();
        while (isOpen && link.bytesPerSecond === 0) await this.sleep(POLL_MS);
        if (isOpen && !done) await this.sleep((1000 * value.length) / link.bytesPerSecond);
        if (!isOpen) return;
        if (done) {
          close();
          controller.close();
        } else controller.enqueue(value);
      },
      cancel: close,
    };
    return new ReadableStream(source, { highWaterMark: 0 });
  }
}

/** Reads ahead as sockets do, and splits the events into packets. */
function bufferOf(body: ReadableStream<Uint8Array>): ReadableStream<Uint8Array> {
  const reader = body.getReader();
  let isCancelled = false;
  const source: UnderlyingDefaultSource<Uint8Array> = {
    pull: async (controller) => {
      const { done, value } = await reader.read();
      if (isCancelled) return;
      if (done) return controller.close();
      for (let at = 0; at < value.length; at += PACKET_BYTES)
        controller.enqueue(value.subarray(at, at + PACKET_BYTES));
    },
    cancel: () => {
      isCancelled = true;
      return reader.cancel();
    },
  };
  return new ReadableStream(source, {
    highWaterMark: SOCKET_BYTES,
    size: (packet) => packet?.length ?? 0,
  });
}
