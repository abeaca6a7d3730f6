import { expect, test } from "bun:test";
import process from "node:process";
import { type ClientSide, clientListeners } from "../../../runtimes/startup/client-listeners.ts";
import type { ServeConfig } from "../../../src/config/config.ts";

const SHARED = { host: "127.0.0.1", port: 7070 };
const OWN = { host: "127.0.0.1", port: 7270 };

/** The ports that member 1 listens on, once it is in the layout. */
async function portsOf(isLeaving: boolean): Promise<number[]> {
  const ports: number[] = [];
  const member = { index: 1, isLeaving, ownListen: OWN, ownHttpsListen: null };
  const config = { listen: SHARED, https: null, node: {}, member } as ServeConfig;
  const listenClient = ({ port }: { readonly port: number }) => ports.push(port);
  const side = { parts: { listenClient }, node: { keysWhileWaiting: () => null }, https: null };
  await Array.fromAsync(clientListeners(config, side as unknown as ClientSide));
  return ports;
}

// Its clients got 503 not_formed between its removal and its exit.
test("a surplus member takes no clients from the shared address", async () => {
  const staying = process.platform === "linux" ? [OWN.port, SHARED.port] : [OWN.port];
  expect(await portsOf(false)).toEqual(staying);
  expect(await portsOf(true)).toEqual([OWN.port]);
});
