/** The stores that the measurement of cores compares, each with a way of asking it. All have the same keys. */
import { setTimeout as pause } from "node:timers/promises";
import { until } from "../../test/support/harness/requests.ts";
import { Load } from "../load.ts";
import { etcd } from "../peers-stores.ts";
import { type Interval, spentBetween } from "../request-cost.ts";
import { PEER_PORT, REGIONS, type Runtime, type Server, Workspace } from "../servers.ts";
import { threadTimesOf } from "../thread-times.ts";
import { loadOn } from "../usual.ts";
import {
  type Method,
  routedTargets,
  sendLoad,
  sharedTargets,
  type Target,
  withLinks,
} from "./cores-load.ts";
import { Machines } from "./machines.ts";

export interface SetupOptions {
  readonly runtime: Runtime;
  readonly port: number;
  readonly cores: number;
  readonly stores: readonly ("etcd" | "nodes" | "machines")[];
  /** Null if `stores` lacks etcd. */
  readonly etcdPath: string | null;
  /** In one of Gyre's turns. Gets are cheaper, so there are twice as many. */
  readonly puts: number;
}

export interface Turn extends Interval {
  readonly succeeded: number;
  readonly failed: number;
}

export interface Setup {
  readonly kind: "etcd" | "nodes" | "one address" | "routed";
  readonly title: string;
  readonly servers: readonly Server[];
  takeTurn(method: Method, inFlight: number): Promise<Turn>;
}

export interface Setups {
  readonly all: readonly Setup[];
  remove(): Promise<void>;
}

type Say = (line: string) => void;

const KEYS_PER_CORE = 300;
const FILL_MAX_MS = 120_000;
const FILL_CONNECTIONS = 64;
/** Work that follows a response counts too: the third copy, and etcd's commit to its database every 100 ms. */
const SETTLE_MS = 100;
/** About as many requests as in one of Gyre's turns. */
const ETCD_TURN_SECONDS = 1.5;
/** Between the client ports and the peer ports of the three nodes. */
const ETCD_PORT_OFFSET = 20;

/** What the servers' threads spend during `act`. */
export async function observe<Result extends object>(
  servers: readonly Server[],
  act: () => Promise<Result>,
): Promise<Result & Interval> {
  const before = threadTimesOf(servers);
  const beganMs = performance.now();
  const result = await act();
  await pause(SETTLE_MS);
  const spent = spentBetween(before, threadTimesOf(servers));
  return { ...result, spent, tookMs: performance.now() - beganMs };
}

/** Starts the stores and writes their keys. */
export async function startSetups(options: SetupOptions, say: Say): Promise<Setups> {
  const { runtime, port, cores, stores, etcdPath } = options;
  const count = KEYS_PER_CORE * REGIONS.length * cores;
  const keys = Array.from({ length: count }, (_, n) => `key-${n}`);
  const all: Setup[] = [];
  const clusters: Machines[] = [];
  const startGyre = async (machines: Machines): Promise<Machines> => {
    clusters.push(machines);
    await machines.start();
    say(`${REGIONS.length * machines.members} nodes have formed a cluster`);
    await fill(sharedTargets(machines, keys), say);
    return machines;
  };
  const addGyre = (kind: Setup["kind"], title: string, of: Machines, targets: readonly Target[]) =>
    all.push(gyreSetup({ kind, title, servers: of.servers }, targets, options.puts, say));
  const ofEtcd =
    etcdPath === null ? null : await startEtcd(etcdPath, port + ETCD_PORT_OFFSET, count);
  if (ofEtcd !== null) all.push(ofEtcd);
  if (stores.includes("nodes")) {
    const nodes = await startGyre(new Machines(runtime, port));
    addGyre("nodes", "Gyre", nodes, sharedTargets(nodes, keys));
  }
  if (stores.includes("machines")) {
    const machines = await startGyre(new Machines(runtime, port + 2 * PEER_PORT, cores));
    const shared = sharedTargets(machines, keys);
    addGyre("one address", `--cores ${cores}, through the one address`, machines, shared);
    const routed = await routedTargets(machines, keys);
    addGyre("routed", `--cores ${cores}, with the routing client`, machines, routed);
  }
  const remove = async (): Promise<void> => {
    await Promise.all(clusters.map((machines) => machines.remove()));
    await Promise.all(ofEtcd?.servers.map((server) => server.kill()) ?? []);
  };
  return { all, remove };
}

/** Repeats the puts if some fail, as they may just after a cluster has formed. */
async function fill(targets: readonly Target[], say: Say): Promise<void> {
  const load = { method: "PUT", requests: targets[0]?.keys.length ?? 0, isInOrder: true } as const;
  const isFilled = async (): Promise<true | undefined> => {
    const { failures } = await withLinks(targets.slice(0, 1), FILL_CONNECTIONS, (links) =>
      sendLoad(links, load),
    );
    if (failures.length > 0) say(`${failures.length} puts failed, the first with ${failures[0]}`);
    return failures.length === 0 || undefined;
  };
  await until("all keys to be written", isFilled, FILL_MAX_MS);
}

function gyreSetup(
  names: Omit<Setup, "takeTurn">,
  targets: readonly Target[],
  puts: number,
  say: Say,
): Setup {
  const takeTurn = async (method: Method, inFlight: number): Promise<Turn> => {
    const load = { method, requests: method === "GET" ? 2 * puts : puts };
    const { sent, failures, ...interval } = await withLinks(targets, inFlight, (links) =>
      observe(names.servers, () => sendLoad(links, load)),
    );
    const failed = failures.length;
    if (failed > 0) say(`${names.title}: ${failed} failed, the first with ${failures[0]}`);
    return { ...interval, succeeded: sent - failed, failed };
  };
  return { ...names, takeTurn };
}

/** It is asked as its own clients ask it: over gRPC, with one connection to each member. */
async function startEtcd(program: string, port: number, keys: number): Promise<Setup> {
  const { title, servers, path, wire } = await etcd(new Workspace(), program, port);
  await Promise.all(servers.map((server) => server.start()));
  const how = { path, wire, keys, warmupSeconds: 0 } as const;
  const optionsOf = (method: Method) => ({ ...loadOn(servers, method, ETCD_TURN_SECONDS), ...how });
  await new Load({ ...optionsOf("PUT"), isFill: true }).run();
  const takeTurn = async (method: Method, inFlight: number): Promise<Turn> => {
    const load = new Load({ ...optionsOf(method), connections: inFlight });
    const { spent, tookMs, succeeded, failures } = await observe(servers, () => load.run());
    return { spent, tookMs, succeeded, failed: failures };
  };
  return { kind: "etcd", title, servers, takeTurn };
}
