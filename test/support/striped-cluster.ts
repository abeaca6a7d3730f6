/** Machines in virtual time, by default three. Nodes 0 and 1 form the first, and the rest are single nodes. */

import { READER_SILENCE_MAX_MS } from "../../src/core/base/limits.ts";
import type { Clock } from "../../src/env/clock.ts";
import type { LogFields } from "../../src/env/logger.ts";
import type { RequestInfo } from "../../src/http/message/http-request.ts";
import type { ChannelEnd } from "../../src/machine/channel/channel-end.ts";
import type { GyreNode, NodeOptions } from "../../src/node.ts";
import { DistantCluster } from "./distant-cluster.ts";
import { MemoryChannel } from "./memory-channel.ts";

const CORES = 2;
/** More than pings take during one request, and less than its response. */
const PINGS_BYTES = 200;
/** Replaces READER_SILENCE_MAX_MS, because minutes of gossip take seconds to run. */
export const READER_SILENCE_MS = 3_000;
const ORIGIN = "http://127.0.0.1:7070";

export interface Call {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Its length is announced, unless it is a stream. */
  readonly body?: string | Uint8Array | ReadableStream<Uint8Array>;
  readonly info?: RequestInfo;
}

export interface Reply {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
}

export class StripedCluster {
  readonly cluster: DistantCluster;
  readonly channel: MemoryChannel;
  readonly members: ChannelEnd[] = [];
  readonly audits: LogFields[] = [];
  /** How the disk of a member of the first machine fails. */
  readonly diskFaults = new Map<number, string>();
  /** Moves the wall clock of member 0, which takes that for a pause. */
  firstSleptMs = 0;

  static async start(machines = 3): Promise<StripedCluster> {
    const striped = new StripedCluster(machines);
    await striped.cluster.settle(striped.cluster.live.ready());
    await striped.cluster.pass(3_000);
    return striped;
  }

  private constructor(machines: number) {
    let channel: MemoryChannel | undefined;
    const adjust = (options: NodeOptions, index: number): NodeOptions => {
      const { config, env, data } = options;
      if (index >= CORES) return options;
      const member = {
        ...options,
        config: {
          ...config,
          machine: "m",
          stripe: index,
          cores: CORES,
          weight: config.weight / CORES,
        },
      };
      channel ??= new MemoryChannel(env.clock, CORES);
      const localChannel = channel.join(index, data.nodeId);
      this.members.push(localChannel);
      const audit = (_: string, fields: LogFields): void => void this.audits.push(fields);
      const diskFault = (): string | null => this.diskFaults.get(index) ?? null;
      const own = {
        ...env,
        clock: memberClock(env.clock, () => (index === 0 ? this.firstSleptMs : 0)),
        logger: { ...env.logger, audit },
      };
      return { ...member, localChannel, diskFault, env: own };
    };
    const config = { bootstrapExpect: machines, corsOrigins: ["https://app.example"] };
    this.cluster = new DistantCluster(
      new Array(CORES + machines - 1).fill("eu"),
      0,
      config,
      adjust,
    );
    this.channel = channel as MemoryChannel;
  }

  /** Sends a request to a node, and lets no time pass. */
  async begin(at: number, target: string, call: Call = {}): Promise<Response> {
    const { body, info, method = body === undefined ? "GET" : "PUT" } = call;
    const headers = new Headers(call.headers);
    if (body !== undefined && !(body instanceof ReadableStream)) {
      headers.set("content-length", String(Buffer.byteLength(body)));
    }
    const init = { method, headers, body, duplex: "half" } as RequestInit;
    const node = this.cluster.live.nodes[at] as GyreNode;
    return await node.fetch(new Request(ORIGIN + target, init), info);
  }

  send(at: number, target: string, call: Call = {}): Promise<Reply> {
    const reply = async (): Promise<Reply> => {
      const response = await this.begin(at, target, call);
      return { status: response.status, headers: response.headers, text: await response.text() };
    };
    return this.cluster.settle(reply());
  }

  /** A sample of one node's metrics; 0 if it has none. */
  async metric(at: number, name: string): Promise<number> {
    const { text } = await this.send(at, "/metrics");
    const line = text.split("\n").find((each) => each.startsWith(`gyre_${name} `));
    return Number(line?.split(" ").at(-1) ?? 0);
  }

  /** A key with this prefix and suffix that member 0 passes to member 1. */
  async keyOfSecond(namespace: string, prefix: string, suffix = ""): Promise<string> {
    for (let number = 0; ; number++) {
      const key = `${prefix}${number}${suffix}`;
      const before = this.channel.bytes;
      await this.send(0, `/v1/kv/${namespace}/${key}`);
      if (this.channel.bytes > before + PINGS_BYTES) return key;
      if (number === 50) throw new Error("Member 0 passes no request");
    }
  }
}

function memberClock(clock: Clock, sleptMs: () => number): Clock {
  return {
    wallMs: () => clock.wallMs() + sleptMs(),
    monotonicMs: () => clock.monotonicMs(),
    endOfTurn: (act) => clock.endOfTurn(act),
    after: (ms, act) => clock.after(ms === READER_SILENCE_MAX_MS ? READER_SILENCE_MS : ms, act),
  };
}
