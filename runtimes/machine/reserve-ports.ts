/** Makes an address that members share as exclusive as that of a single node. */
import { createServer } from "node:net";
import process from "node:process";
import type { MachineListener } from "../../src/config/config-members.ts";
import { cannotListen } from "../startup/opened.ts";
import { type HeldSocket, holdSocket } from "./held-socket.ts";

/** Below the limit of a socket's path. */
const NAME_CHARACTERS_MAX = 100;
const WHOM = {
  listen: "clients",
  "https-listen": "HTTPS clients",
  "peer-listen": "peers",
} as const;

/**
 * With `reusePort`, any process of the same user could listen beside the members, and would silently get a part of
 * their clients. A plain bind fails if anyone listens already. But it must end before the members start, and a machine
 * has no listener while its members restart. So the supervisor also holds a name for the address. On Linux, abstract
 * sockets have the scope of ports, the network namespace, and end with their process.
 *
 * `held` gets those sockets, for the caller to close. @throws Error as a node that cannot listen does.
 */
export async function reservePorts(
  listeners: readonly MachineListener[],
  held: HeldSocket[],
): Promise<void> {
  for (const { flag, member, address } of listeners) {
    // The supervisor listens there itself.
    if (flag === "health-listen") continue;
    try {
      await probe(address);
      if (member === null && process.platform === "linux") held.push(await holdName(address));
    } catch (error) {
      throw cannotListen(WHOM[flag], address, error);
    }
  }
}

function probe(address: MachineListener["address"]): Promise<void> {
  const server = createServer((socket) => socket.destroy());
  return new Promise((resolve, reject) => {
    server.on("error", reject);
    server.listen({ ...address, exclusive: true }, () => server.close(() => resolve()));
  });
}

async function holdName({ host, port }: MachineListener["address"]): Promise<HeldSocket> {
  try {
    return await holdSocket(`\0gyre-listen-${port}-${host}`.slice(0, NAME_CHARACTERS_MAX));
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== "EADDRINUSE") throw cause;
    throw new Error(`listen EADDRINUSE: address already in use ${host}:${port}`, { cause });
  }
}
