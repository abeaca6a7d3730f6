/** Gyre and etcd in three regions, and the same requests in the protocol of each. */
import { setTimeout as pause } from "node:timers/promises";
import { BATCH_ITEMS, batchBody, sendBatch, VALUE } from "../bulk/batches.ts";
import { EtcdConnection } from "../etcd/connection.ts";
import { type EtcdRequest, put, range, transaction } from "../etcd/messages.ts";
import { etcd } from "../peers-stores.ts";
import { PEER_PORT, REGIONS, type Runtime, type Server, type Workspace } from "../servers.ts";
import { startRelay } from "./relay.ts";

/** How many items of a request failed, or "refused" if the store does not know the request. */
export type Outcome = number | "refused";

/** A client in the region of the node that it asks. */
export interface Requests {
  put(key: string, value: Buffer<ArrayBuffer>): Promise<Outcome>;
  get(key: string): Promise<Outcome>;
  /** Of `key-FIRST` and up. */
  batch(op: "put" | "get", first: number): Promise<Outcome>;
  /** 100 keys, without asking another region. */
  localList(): Promise<Outcome>;
  /** May return an old value. */
  staleGet(key: string): Promise<Outcome>;
}

export interface Column {
  readonly title: string;
  readonly requests: Requests;
}

export interface Deployment {
  readonly servers: readonly Server[];
  /** Call once the servers are ready. */
  columns(): Promise<Column[]>;
}

const GYRE_NODES = 6;
/** Offset from a server's client port to the relay in front of its peer port. */
export const RELAY_PORT = 20;
const LIST_KEYS = 100;
const MOVE_TRIES = 50;
const MOVE_PAUSE_MS = 100;

/** `root`: runs the sources in this directory instead. */
export async function gyreInRegions(
  workspace: Workspace,
  runtime: Runtime,
  port: number,
  rttMs: number,
  {
    nodes = GYRE_NODES,
    root,
  }: { readonly nodes?: number; readonly root?: string | undefined } = {},
): Promise<Deployment> {
  const shape = { name: "regions", port, founders: nodes, joinPort: port + RELAY_PORT };
  const sources = root === undefined ? {} : { root };
  const servers = Array.from({ length: nodes }, (_, i) => {
    const flags = ["--advertise-peer", `http://127.0.0.1:${port + RELAY_PORT + i}`];
    return workspace.member(runtime, shape, i, { logLevel: "error", flags, ...sources });
  });
  for (const i of servers.keys()) {
    const near = servers.filter((_, other) => (other - i) % REGIONS.length === 0);
    // Finding the process behind a connection is slow, and needless for the only node of a region.
    const callers = () => near.map(({ pid }) => ({ pid, link: { rttMs: 0 } }));
    const sharing = near.length > 1 ? { callers } : {};
    const targetPort = port + PEER_PORT + i;
    await startRelay({ port: port + RELAY_PORT + i, targetPort, rttMs, ...sharing });
  }
  const requests = gyreRequests(port + nodes - 1);
  const title = `Gyre on ${runtime === "node" ? "Node" : "Bun"}`;
  return { servers, columns: async () => [{ title, requests }] };
}

function gyreRequests(port: number): Requests {
  const send = async (path: string, init?: RequestInit): Promise<Outcome> => {
    const response = await fetch(`http://127.0.0.1:${port}/v1/${path}`, init);
    await response.arrayBuffer();
    if (response.status === 400) return "refused";
    return response.ok ? 0 : 1;
  };
  return {
    put: (key, body) => send(`kv/default/${key}`, { method: "PUT", body }),
    get: (key) => send(`kv/default/${key}`),
    batch: (op, first) => sendBatch(port, batchBody(op, first)),
    localList: () => send(`keys/default?prefix=key-&limit=${LIST_KEYS}&consistency=one`),
    staleGet: (key) => send(`kv/default/${key}?stale=60`),
  };
}

/** In the ratios that etcd's tuning guide recommends. `rttMs` is the longest round trip. */
export function etcdTimeouts(rttMs: number): Readonly<Record<string, number>> {
  const heartbeatMs = Math.max(100, rttMs);
  return { "heartbeat-interval": heartbeatMs, "election-timeout": 10 * heartbeatMs };
}

/** One member in each region, so three copies as in Gyre. */
export async function etcdInRegions(
  workspace: Workspace,
  program: string,
  port: number,
  rttMs: number,
): Promise<Deployment> {
  const relayPort = port + RELAY_PORT;
  const options = {
    ...etcdTimeouts(rttMs),
    // The defaults would refuse the batch and the largest value.
    "max-txn-ops": BATCH_ITEMS,
    "max-request-bytes": 10 * 1024 * 1024,
  };
  const { title, servers } = await etcd(workspace, program, port, { relayPort, options });
  for (const i of servers.keys()) {
    await startRelay({ port: relayPort + i, targetPort: port + servers.length + i, rttMs });
  }
  const columns = async (): Promise<Column[]> => {
    const leads = await Promise.all(servers.map((server) => isLeader(server.port)));
    return [
      { title: `${title} at a follower`, requests: etcdRequests(port + leads.indexOf(false)) },
      { title: "at its leader", requests: etcdRequests(port + leads.indexOf(true)) },
    ];
  };
  return { servers, columns };
}

/** Through the JSON gateway, for requests that are not measured. */
function postToEtcd(port: number, path: string, body: object): Promise<Response> {
  const init = { method: "POST", body: JSON.stringify(body) };
  return fetch(`http://127.0.0.1:${port}/v3/${path}`, init);
}

async function statusOf(port: number): Promise<{ readonly id: string; readonly leader: string }> {
  const response = await postToEtcd(port, "maintenance/status", {});
  const status = (await response.json()) as { leader: string; header: { member_id: string } };
  return { id: status.header.member_id, leader: status.leader };
}

export async function isLeader(port: number): Promise<boolean> {
  const { id, leader } = await statusOf(port);
  return leader === id;
}

/** Makes the member at `port` the leader of those at `ports`. */
export async function moveLeader(ports: readonly number[], port: number): Promise<void> {
  const { id } = await statusOf(port);
  for (let tried = 0; !(await isLeader(port)); tried++) {
    if (tried === MOVE_TRIES) throw new Error(`The etcd member on ${port} does not become leader`);
    for (const other of ports) {
      if (!(await isLeader(other))) continue;
      await (await postToEtcd(other, "maintenance/transfer-leadership", { targetID: id })).text();
    }
    await pause(MOVE_PAUSE_MS);
  }
}

function etcdRequests(port: number): Requests {
  const connection = new EtcdConnection(port);
  const send = async (request: EtcdRequest, items = 1): Promise<Outcome> =>
    (await connection.ask(request)) === null ? items : 0;
  return {
    put: (key, value) => send(put(key, value)),
    get: (key) => send(range(key)),
    batch: (op, first) => {
      const keys = Array.from({ length: BATCH_ITEMS }, (_, i) => `key-${first + i}`);
      const operations = keys.map((key) => (op === "put" ? put(key, VALUE) : range(key)));
      return send(transaction([], operations), BATCH_ITEMS);
    },
    localList: () => send(range("key-", { listMax: LIST_KEYS, isSerializable: true })),
    staleGet: (key) => send(range(key, { isSerializable: true })),
  };
}
