/** One node of a store in each of the regions a, b and c, at unequal distances. */
import { Cluster, gyreColumn } from "../overload/cluster.ts";
import { etcd } from "../peers-stores.ts";
import { type Link, startRelay } from "../regions/relay.ts";
import { etcdTimeouts, moveLeader, RELAY_PORT } from "../regions/stores.ts";
import { PEER_PORT, type Runtime, type Server, Workspace } from "../servers.ts";

export const RTT_MS = { ab: 30, ac: 80, bc: 150 } as const;

export type Contender =
  | { readonly kind: "gyre"; readonly runtime: Runtime }
  | { readonly kind: "etcd"; readonly program: string; readonly leader: "a" | "b" };

export interface Regions {
  readonly cluster: Cluster;
  readonly a: Server;
  readonly b: Server;
  /** Between a and b, in both directions. */
  readonly ab: Link;
  /** Ends the servers, stopped ones too, and frees all ports. */
  remove(): Promise<void>;
}

interface Nodes {
  readonly cluster: Cluster;
  /** Where the node in a listens for peers. Those of b and c follow. */
  readonly peerPort: number;
}

const NODES = 3;

/** Resolves when all nodes are ready, and etcd's leader is in its place. */
export async function startRegions(contender: Contender, port: number): Promise<Regions> {
  const { cluster, peerPort } =
    contender.kind === "gyre"
      ? gyreNodes(contender.runtime, port)
      : await etcdNodes(contender, port);
  const [a, b, c] = cluster.servers as readonly [Server, Server, Server];
  const ab: Link = { rttMs: RTT_MS.ab };
  const pairs = [
    { ends: [a, b], link: ab },
    { ends: [a, c], link: { rttMs: RTT_MS.ac } },
    { ends: [b, c], link: { rttMs: RTT_MS.bc } },
  ];
  const relays = cluster.servers.map((target, i) => {
    const callers = () =>
      pairs
        .filter(({ ends }) => ends.includes(target))
        .map(({ ends, link }) => ({ pid: ends.find((end) => end !== target)?.pid, link }));
    // Only a caller that has already closed its connection is unknown.
    const rttMs = RTT_MS.bc;
    return startRelay({ port: port + RELAY_PORT + i, targetPort: peerPort + i, rttMs, callers });
  });
  const closers = await Promise.all(relays);
  await cluster.start();
  if (contender.kind === "etcd") {
    await moveLeader([a.port, b.port, c.port], { a, b }[contender.leader].port);
  }
  const remove = async (): Promise<void> => {
    for (const close of closers) close();
    await cluster.remove();
  };
  return { cluster, a, b, ab, remove };
}

function gyreNodes(runtime: Runtime, port: number): Nodes {
  const workspace = new Workspace();
  // Joining goes through the relay too, or it would pass a cut link.
  const shape = { name: "gray", port, founders: NODES, joinPort: port + RELAY_PORT };
  const servers = Array.from({ length: NODES }, (_, i) => {
    const flags = ["--advertise-peer", `http://127.0.0.1:${port + RELAY_PORT + i}`];
    return workspace.member(runtime, shape, i, { flags });
  });
  const cluster = new Cluster(gyreColumn(runtime, null), servers, workspace);
  return { cluster, peerPort: port + PEER_PORT };
}

async function etcdNodes(
  { program, leader }: Extract<Contender, { kind: "etcd" }>,
  port: number,
): Promise<Nodes> {
  const workspace = new Workspace();
  const overrides = { relayPort: port + RELAY_PORT, options: etcdTimeouts(RTT_MS.bc) };
  const { title, servers } = await etcd(workspace, program, port, overrides);
  const column = { title: `${title}, leader in ${leader}`, isGyre: false };
  return { cluster: new Cluster(column, servers, workspace), peerPort: port + NODES };
}
