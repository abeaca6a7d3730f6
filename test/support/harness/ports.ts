/** Allocates local ports for processes that restart on the same ports. */
import { createServer } from "node:net";

/**
 * Below the ephemeral range (from 32768 on Linux, 49152 elsewhere). There an outgoing connection could take a node's
 * port while the node is down, and the restart would fail.
 */
const FIRST = 18_000;
const LAST = 31_000;

/** Concurrent test files use separate ranges: another file's port may be free only because its node is down. */
const RANGES = 4;
const RANGE = (LAST - FIRST) / RANGES;

/** Ports that were free a moment ago, as were those at these distances from each. No two of them all are the same. */
export async function freePorts(
  count: number,
  distances: readonly number[] = [0],
): Promise<number[]> {
  const ports: number[] = [];
  const taken = new Set<number>();
  while (ports.length < count) {
    const port = await freePortRange(distances);
    if (distances.some((distance) => taken.has(port + distance))) continue;
    for (const distance of distances) taken.add(port + distance);
    ports.push(port);
  }
  return ports;
}

/** A base port such that the ports at these offsets from it were free a moment ago. */
export async function freePortRange(distances: readonly number[]): Promise<number> {
  for (;;) {
    const port = drawn();
    const free = await Promise.all(distances.map((distance) => isFree(port + distance)));
    if (!free.includes(false)) return port;
  }
}

function drawn(): number {
  const worker = Number(process.env["VITEST_POOL_ID"] ?? 0);
  return FIRST + (worker % RANGES) * RANGE + Math.floor(Math.random() * RANGE);
}

function isFree(port: number): Promise<boolean> {
  const server = createServer();
  return new Promise((resolve) => {
    server.once("error", () => resolve(false));
    server.listen({ host: "127.0.0.1", port, exclusive: true }, () => {
      server.close(() => resolve(true));
    });
  });
}
