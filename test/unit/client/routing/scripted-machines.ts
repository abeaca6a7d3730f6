/** Two scripted machines of two members each. The member with stripe s owns the partitions p with p % 2 = s. */
import {
  type ClientOptions,
  createClient,
  type GyreClient,
} from "../../../../src/client/client.ts";
import { toBase64 } from "../../../../src/client/contract/wire.ts";
import { partitionOfKey } from "../../../../src/client/routing/owner-table.ts";
import { routing } from "../../../../src/client/routing/routing.ts";
import { createNet, type Net } from "../../../support/client-net.ts";

export const A = "http://a:7070";
export const A0 = "http://a:7170";
export const A1 = "http://a:7270";
export const B = "http://b:7070";
export const B0 = "http://b:7170";
const B1 = "http://b:7270";
const PARTITIONS = 16;
const KEYSPACE = { namespaceId: 1, partitionKey: null, partitions: PARTITIONS };

/** The nth key of a stripe. */
export function keyOf(stripe: number, nth = 0): string {
  const keys = Array.from({ length: 100 }, (_, n) => `key-${n}`);
  const own = keys.filter((key) => partitionOfKey(KEYSPACE, key) % 2 === stripe);
  return own[nth] as string;
}

interface Received {
  readonly origin: string;
  readonly target: string;
  readonly headers: Headers;
  /** Those of a batch. */
  readonly keys: readonly string[];
}

export class ScriptedMachines {
  readonly net: Net = createNet();
  /** The requests for keys, and all others. Only those that a scripted node has served. */
  readonly requests: Received[] = [];
  readonly lookups: Received[] = [];
  layout = 1;
  /** What each machine says of its members, by stripe. */
  readonly members = new Map([
    [A, [A0, A1]],
    [B, [B0, B1]],
  ]);

  constructor() {
    for (const url of [A, A0, A1, B, B0, B1]) this.serve(url);
  }

  serve(origin: string, clusterId = "ours"): void {
    this.net.servers.set(origin, (target, init) =>
      Promise.resolve(this.#respond(origin, clusterId, target, init)),
    );
  }

  client(options: Partial<ClientOptions> = {}): GyreClient {
    return createClient({ endpoints: [A, B], routing, world: this.net.world, ...options });
  }

  /** A client that has learned the owners and confirmed their addresses. */
  async warmClient(options: Partial<ClientOptions> = {}): Promise<GyreClient> {
    const client = this.client(options);
    for (const stripe of [0, 0, 1]) await this.reached(() => client.get(keyOf(stripe)));
    this.requests.length = 0;
    return client;
  }

  /** The nodes that served the keys of a call. Waits for the lookups that it has started. */
  async reached(call: () => Promise<unknown>): Promise<string[]> {
    const from = this.requests.length;
    await call();
    for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => setTimeout(resolve, 0));
    return this.requests.slice(from).map(({ origin }) => origin);
  }

  #respond(origin: string, clusterId: string, target: string, init: RequestInit): Response {
    const headers = new Headers(init.headers);
    const isBatch = target.startsWith("/v1/batch/");
    const ops: { key: string }[] = isBatch ? JSON.parse(init.body as string).ops : [];
    const received = { origin, target, headers, keys: ops.map(({ key }) => key) };
    if (!isBatch && !target.startsWith("/v1/kv/")) {
      this.lookups.push(received);
      const body = target.endsWith("/owners") ? this.#owners(origin) : { name: "default" };
      return Response.json(body, { headers: { "gyre-cluster": clusterId } });
    }
    this.requests.push(received);
    const isOld = Number(headers.get("gyre-layout") ?? this.layout) < this.layout;
    const more: Record<string, string> = isOld ? { "gyre-layout": String(this.layout) } : {};
    const results = ops.map(({ key }) => ({ status: 200, value: btoa(key), contentType: "a/b" }));
    if (isBatch) return Response.json({ results }, { headers: more });
    if (init.method === "GET") return new Response("v", { headers: { ...more, etag: '"e"' } });
    return new Response(null, { status: 204, headers: more });
  }

  #owners(machineUrl: string): object {
    return {
      clusterId: "ours",
      layout: this.layout,
      ...KEYSPACE,
      url: machineUrl,
      members: this.members.get(machineUrl)?.map((url) => ({ url, machineUrl })),
      width: 1,
      owners: toBase64(Uint8Array.from({ length: PARTITIONS }, (_, p) => 1 + (p % 2))),
    };
  }
}
