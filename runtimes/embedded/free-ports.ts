/**
 * Port 0 in the options of an embedded node. A node needs its addresses before it listens, because it advertises them.
 * So the system picks the ports first, and the start is repeated if another process takes one in between.
 */
import { createServer, type Server } from "node:net";
import { bindServer } from "../http-server/bind-server.ts";
import { cannotListen } from "../startup/opened.ts";
import type { NodeOptions } from "./options.ts";

const LISTENERS = {
  peerListen: "peers",
  listen: "clients",
  httpsListen: "HTTPS clients",
  healthListen: "health checks",
} as const;
const ANY_PORT = /^(?:\[([^\]]+)\]|([^\s:/]+)):0$/;
/** The system picks among thousands of ports, so even a second attempt is rare. The last one's error is thrown. */
const ATTEMPTS_MAX = 5;

/** Calls `start` with options in which each port 0 has become a free port. */
export async function withFreePorts<Result>(
  options: NodeOptions,
  start: (options: NodeOptions) => Promise<Result>,
): Promise<Result> {
  if (options.advertisePeer !== undefined && ANY_PORT.test(String(options.peerListen))) {
    throw new Error(
      "Cannot use advertisePeer with port 0 in peerListen: it cannot name the port that the node will get. " +
        "Choose a port, or leave advertisePeer out",
    );
  }
  for (let attempt = 1; ; attempt++) {
    const { addresses, ports } = await pickPorts(options);
    try {
      return await start({ ...options, ...addresses });
    } catch (error) {
      const port = /^Cannot listen for .*?:(\d+): /.exec((error as Error).message)?.[1];
      if (attempt === ATTEMPTS_MAX || port === undefined || !ports.includes(port)) throw error;
    }
  }
}

/** Holds each port until it has all of them, so that they differ. */
async function pickPorts(
  options: NodeOptions,
): Promise<{ readonly addresses: Record<string, string>; readonly ports: readonly string[] }> {
  const addresses: Record<string, string> = {};
  const ports: string[] = [];
  const held: Server[] = [];
  try {
    for (const [name, whom] of Object.entries(LISTENERS)) {
      const match = ANY_PORT.exec(String(options[name as keyof typeof LISTENERS]));
      if (match === null) continue;
      const address = { host: match[1] ?? match[2] ?? "", port: 0 };
      const server = createServer((socket) => socket.destroy());
      const url = await bindServer(server, address, () => undefined).catch((error: unknown) => {
        throw cannotListen(whom, address, error);
      });
      held.push(server);
      const port = url.slice(url.lastIndexOf(":") + 1);
      addresses[name] = match[0].replace(/0$/, port);
      ports.push(port);
    }
  } finally {
    await Promise.all(held.map((server) => new Promise((closed) => server.close(closed))));
  }
  return { addresses, ports };
}
