/**
 * Measures the cost of a peer message: client and server in one process, over loopback HTTP, with auth on and 64
 * messages in flight. `npm run bench -- peer-message [--seconds 5]`. The file also runs on Bun and Deno.
 *
 * Reports the CPU time of both ends together, which bounds the throughput of a cluster on few cores.
 */

import process from "node:process";
import { listenPeer } from "../runtimes/peer-transport/listen-peer.ts";
import { createNetTransport } from "../runtimes/peer-transport/transport-net.ts";
import { systemClock } from "../runtimes/system/system-clock.ts";
import { systemCrypto } from "../runtimes/system/system-crypto.ts";
import { createSystemRandom } from "../runtimes/system/system-random.ts";
import { Keyring } from "../src/cluster/peers/auth/keyring.ts";
import { PeerClient } from "../src/cluster/peers/peer-client.ts";
import { createPeerServer } from "../src/cluster/peers/server/peer-server.ts";
import type { WireFields } from "../src/cluster/peers/wire/peer-channel.ts";
import { parseClusterId, parseNodeId } from "../src/core/base/ids.ts";
import {
  MESSAGE_LIFE_MS,
  PEER_BODIES_ARRIVING_BYTES_MAX,
  PEER_BODY_BYTES_MAX,
  PEER_CONNECTIONS_MAX,
} from "../src/core/base/limits.ts";
import type { DeadlineEnv } from "../src/env/env.ts";
import { WakefulClock } from "../src/env/wakeful-clock.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { MESSAGES } from "../test/support/peer-messages.ts";

const OUTSTANDING = 64;
const WARM_UP_SECONDS = 2;
const { seconds } = await readCommandLine({
  name: "npm run bench -- peer-message",
  description: "Measures the cost of a peer message.",
  options: {
    seconds: { type: "count", default: 5, description: "How long to measure" },
  },
});

const silent = (): void => undefined;
const transport = createNetTransport({ responseBytesMax: PEER_BODY_BYTES_MAX });
const env: DeadlineEnv = {
  clock: new WakefulClock(systemClock),
  random: createSystemRandom(),
  crypto: systemCrypto,
  hasher: {
    hash64: () => ({ hi: 0, lo: 0 }),
    hash64InParts: () => ({ add: () => undefined, end: () => ({ hi: 0, lo: 0 }) }),
    hash128: () => new Uint8Array(16),
  },
  logger: { debug: silent, info: silent, warn: console.warn, error: console.error },
  transport,
  failStop: (reason) => {
    throw new Error(reason);
  },
};
const keyring = new Keyring(systemCrypto, [env.random.bytes(32)]);
const cluster = parseClusterId("c".repeat(32));
const target = parseNodeId("b".repeat(32));

/** About the fields of a write of a 100-byte value, and of its acknowledgement. */
const write: WireFields = [
  7,
  1,
  new Uint8Array(20).fill(107),
  new Uint8Array(60).fill(1),
  new Uint8Array(100).fill(118),
  1_767_225_600_000_000,
  true,
];
const acknowledgement: WireFields = [new Uint8Array(16), 1_767_225_600_000_000, null, 1];

const receiver = createPeerServer({
  env,
  self: target,
  clusterId: () => cluster,
  keyring,
  handlers: [[MESSAGES.write, () => acknowledgement]],
  messageLifeMs: MESSAGE_LIFE_MS,
  onDiskFull: () => undefined,
});
const listener = await listenPeer({
  host: "127.0.0.1",
  port: 0,
  handler: receiver.handle,
  admit: receiver.admit,
  bodyBytesMax: PEER_BODY_BYTES_MAX,
  arrivingBytesMax: PEER_BODIES_ARRIVING_BYTES_MAX,
  connectionsMax: PEER_CONNECTIONS_MAX,
});
const client = new PeerClient({
  env,
  sessionClock: systemClock,
  self: parseNodeId("a".repeat(32)),
  clusterId: () => cluster,
  keyring,
  messageLifeMs: MESSAGE_LIFE_MS,
  addressOf: () => listener.url,
});

async function sendUntil(endMs: number, queue: "batch" | "direct"): Promise<void> {
  const options = { timeoutMs: 5_000, queue };
  while (performance.now() < endMs) await client.send(target, MESSAGES.write, write, options);
}

async function measure(queue: "batch" | "direct", forSeconds: number): Promise<void> {
  const startMs = performance.now();
  const cpu = process.cpuUsage();
  const before = { ...client.stats };
  const endMs = startMs + forSeconds * 1_000;
  await Promise.all(Array.from({ length: OUTSTANDING }, () => sendUntil(endMs, queue)));
  const elapsed = (performance.now() - startMs) / 1_000;
  const { user, system } = process.cpuUsage(cpu);
  const messages = client.stats.messages - before.messages;
  const requests = client.stats.requests - before.requests;
  if (forSeconds === WARM_UP_SECONDS) return;
  console.log(
    [
      queue.padEnd(6),
      `${Math.round(messages / elapsed)} messages/s`,
      `${(messages / requests).toFixed(1)} messages/request`,
      `${((user + system) / messages).toFixed(2)} us CPU/message`,
      `${((user + system) / requests).toFixed(1)} us CPU/request`,
    ].join("  "),
  );
}

await measure("batch", WARM_UP_SECONDS);
await measure("batch", seconds);
await measure("direct", WARM_UP_SECONDS);
await measure("direct", seconds);
client.close();
transport.close();
await listener.close(100);
