/**
 * The load of the measurement of cores, on bare sockets. Through `fetch`, one process could not keep the queues of
 * twelve members filled. So the real client only decides where each key goes, and its choices are then replayed.
 */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { createClient } from "../../src/client/client.ts";
import { LAYOUT } from "../../src/client/contract/wire.ts";
import { routing } from "../../src/client/routing/routing.ts";
import { until } from "../../test/support/harness/requests.ts";
import { openWire } from "../../test/support/wires.ts";
import { VALUE } from "../bulk/batches.ts";
import type { Machines } from "./machines.ts";

export type Method = "PUT" | "GET";

/** A port, and the keys that it is asked for. */
export interface Target {
  readonly port: number;
  readonly keys: readonly string[];
  /** The header of a routed request. */
  readonly layout?: string;
}

const LEARN_MAX_MS = 60_000;
const POLL_MS = 200;
/** The client learns the addresses from a few keys, so that a poll is short. */
const LEARN_KEYS = 50;

/** Each machine's one address gets all keys. */
export function sharedTargets({ servers }: Machines, keys: readonly string[]): Target[] {
  return servers.map(({ port }) => ({ port, keys }));
}

/** Where a routing client beside each machine sends the keys. @throws Error if some key is not routed */
export async function routedTargets(
  machines: Machines,
  keys: readonly string[],
): Promise<Target[]> {
  const all: Target[] = [];
  for (const machine of machines.servers) {
    const targets = new Map<number, Target & { readonly keys: string[] }>();
    const record = (url: string, init: RequestInit): Promise<Response> => {
      const { port, pathname } = new URL(url);
      if (!pathname.startsWith("/v1/kv/")) return fetch(url, init);
      const layout = new Headers(init.headers).get(LAYOUT) ?? "";
      const target = targets.get(Number(port)) ?? {
        port: Number(port),
        keys: [],
        layout,
      };
      targets.set(target.port, target);
      target.keys.push(pathname.slice(pathname.lastIndexOf("/") + 1));
      return Promise.resolve(new Response(null, { status: 204 }));
    };
    const endpoints = `http://127.0.0.1:${machine.port}`;
    const client = createClient({ endpoints, routing, world: { fetch: record } });
    const isRouted = async (some: readonly string[]): Promise<true | undefined> => {
      targets.clear();
      // One at a time, because the calls of a burst travel in batches, whose keys are not recorded.
      for (const key of some) await client.put(key, "");
      return targets.has(machine.port) ? undefined : true;
    };
    for (const some of [keys.slice(0, LEARN_KEYS), keys])
      await until("the client to route all keys", () => isRouted(some), LEARN_MAX_MS, POLL_MS);
    const recorded = [...targets.values()].reduce((sum, target) => sum + target.keys.length, 0);
    if (recorded !== keys.length)
      throw new Error(`The client has sent ${recorded} single puts for ${keys.length} keys`);
    all.push(...targets.values());
  }
  return all;
}

export interface Load {
  readonly method: Method;
  /** Over all targets. Each gets the share that its keys have, so an uneven placement shows. */
  readonly requests: number;
  /** Goes through the keys in order, instead of at random. */
  readonly isInOrder?: boolean;
}

export interface Sent {
  sent: number;
  /** The last line of each response that was no success. */
  readonly failures: string[];
}

/** The connections to one target. Each has one request open during a load. */
export interface Link {
  readonly target: Target;
  readonly sockets: readonly Socket[];
}

/** Divides the connections equally among the targets, and closes them after `use`. Opening them is no part of a load. */
export async function withLinks<Result>(
  targets: readonly Target[],
  connections: number,
  use: (links: readonly Link[]) => Promise<Result>,
): Promise<Result> {
  const links = targets.map((target) => ({
    target,
    sockets: Array.from({ length: Math.ceil(connections / targets.length) }, () =>
      connect({ host: "127.0.0.1", port: target.port, noDelay: true }),
    ),
  }));
  const all = links.flatMap(({ sockets }) => sockets);
  try {
    await Promise.all(all.map((socket) => once(socket, "connect")));
    // Only a response shows that the server has accepted a connection, and not just its kernel.
    const greet = (target: Target, socket: Socket): Promise<void> => {
      const keys = target.keys.slice(0, 1);
      return loop(socket, target, "GET", () => keys.pop(), ignore);
    };
    await Promise.all(links.flatMap(({ target, sockets }) => sockets.map((s) => greet(target, s))));
    return await use(links);
  } finally {
    for (const socket of all) socket.destroy();
  }
}

const ignore = (): void => undefined;

export async function sendLoad(links: readonly Link[], load: Load): Promise<Sent> {
  const allKeys = links.reduce((sum, { target }) => sum + target.keys.length, 0);
  const totals: Sent = { sent: 0, failures: [] };
  const loops = links.flatMap(({ target, sockets }) => {
    const { keys } = target;
    let left = Math.ceil((load.requests * keys.length) / allKeys);
    totals.sent += left;
    const nextKey = (): string | undefined => {
      if (left === 0) return undefined;
      left--;
      return keys[load.isInOrder ? left % keys.length : Math.floor(Math.random() * keys.length)];
    };
    return sockets.map((socket) =>
      loop(socket, target, load.method, nextKey, (text) => totals.failures.push(text)),
    );
  });
  await Promise.all(loops);
  return totals;
}

/** One connection, until there is no next key. */
function loop(
  socket: Socket,
  { port, layout }: Target,
  method: Method,
  nextKey: () => string | undefined,
  onFailure: (text: string) => void,
): Promise<void> {
  const wire = openWire("http", `127.0.0.1:${port}${layout ? `\r\n${LAYOUT}: ${layout}` : ""}`, 0);
  socket.removeAllListeners("data").removeAllListeners("close").removeAllListeners("error");
  return new Promise((resolve, reject) => {
    let pending: Buffer = Buffer.alloc(0);
    const next = (): void => {
      const key = nextKey();
      if (key === undefined) {
        resolve();
        return;
      }
      const path = `/v1/kv/default/${key}?sloppy=false`;
      socket.write(wire.request({ method, path, body: VALUE }));
    };
    socket.on("error", reject);
    socket.on("close", () => reject(new Error(`Port ${port} has closed a connection`)));
    socket.on("data", (chunk: Buffer) => {
      pending = pending.length === 0 ? chunk : Buffer.concat([pending, chunk]);
      while (pending.length > 0) {
        const read = wire.read(pending);
        if (read === null) return;
        if (read.answered === false)
          onFailure(pending.toString("utf8", 0, read.bytes).trim().split("\n").at(-1) ?? "");
        pending = pending.subarray(read.bytes);
        if (read.answered !== undefined) next();
      }
    });
    next();
  });
}
