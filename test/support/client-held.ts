/** A client whose requests wait until the test responds, on a clock that only the test moves. */
import { type ClientOptions, createClient, type GyreClient } from "../../src/client/client.ts";
import { createNet, EU, type Net, US } from "./client-net.ts";

const AP = "http://ap:1";

export interface HeldRequest {
  /** Such as `us GET /v1/kv/default/k`. */
  readonly line: string;
  readonly headers: Headers;
  readonly signal: AbortSignal;
  /** Resolves when the client has reacted. */
  respond(response: () => Promise<Response>): Promise<void>;
}

export class HeldNet {
  readonly client: GyreClient;
  readonly requests: HeldRequest[] = [];
  readonly net: Net = createNet();

  constructor(options: Partial<ClientOptions> = {}) {
    for (const origin of [EU, US, AP])
      this.net.servers.set(origin, (target, init) => this.#hold(origin, target, init));
    this.client = createClient({ endpoints: [EU, US, AP], world: this.net.world, ...options });
  }

  get lines(): string[] {
    return this.requests.map(({ line }) => line);
  }

  /** A negative index counts from the end. @throws Error if there is no such request. */
  at(index: number): HeldRequest {
    const request = this.requests.at(index);
    if (request === undefined) throw new Error(`No request ${index} in: ${this.lines.join(", ")}`);
    return request;
  }

  async pass(delayMs: number): Promise<void> {
    await idle();
    this.net.pass(delayMs);
    await idle();
  }

  /** Lets the open requests become slow, and their servers fail a probe. */
  async failProbes(): Promise<void> {
    await this.pass(1_001);
    await this.pass(750);
    await this.pass(100);
  }

  #hold(origin: string, target: string, init: RequestInit): Promise<Response> {
    const signal = init.signal as AbortSignal;
    return new Promise((resolve, reject) => {
      signal.addEventListener("abort", () => reject(signal.reason));
      this.requests.push({
        line: `${new URL(origin).hostname} ${init.method} ${target}`,
        headers: new Headers(init.headers),
        signal,
        respond: async (response) => {
          resolve(response());
          await idle();
        },
      });
    });
  }
}

/**
 * Lets the client do all that needs neither time nor a response. Reading a body takes a few turns of the event loop.
 */
async function idle(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
}
