/** The nodes under full load: 64 requests in flight over all three, from bare sockets unless a row says otherwise. */
import { strict as assert } from "node:assert";
import type { Asked } from "../../../test/support/wires.ts";
import { type Connection, connectionsTo } from "../../connections.ts";
import { USUAL_KEYS } from "../../usual.ts";
import { once, textOf, VALUE } from "../calls.ts";
import { namespaceOf, write } from "../data.ts";
import type { Gyre } from "../gyre.ts";
import type { Job, Row } from "../row.ts";

const FULL = { callers: 64, isServersOnly: true } as const;
const CLIENT_KEYS = 2_000;
/** On a crowded machine a node may stall for a whole timeout, and transactions may meet. */
const TRIES = 5;

const below = (count: number): number => Math.floor(Math.random() * count);

function onSockets(ports: readonly number[], next: (serial: number) => Asked): Job {
  let connections: Connection[] = [];
  return {
    // For each round, because a node closes those that stay idle during the turns of the other stores.
    async beginRound() {
      connections = connectionsTo(ports, FULL.callers, "http");
      await Promise.all(connections.map((connection) => connection.start()));
    },
    async call(serial, caller) {
      const asked = next(serial);
      const send = (): Promise<boolean> =>
        new Promise((resolve) => connections[caller]?.send(asked, resolve));
      for (let tries = 1; !(await send()); tries++)
        assert(tries < TRIES, `${asked.method} ${asked.path} has failed ${tries} times`);
    },
    endRound() {
      for (const connection of connections) connection.stop();
    },
  };
}

const usualKeys = once(
  async (gyre: Gyre, name: string, kind: "plain" | "atomic" | "transactions") => {
    const keys = Array.from({ length: USUAL_KEYS }, (_, index) => `key-${index}`);
    await write(await namespaceOf(gyre, name, kind), keys);
  },
);

const anyPathIn = (namespace: string): string => `/v1/kv/${namespace}/key-${below(USUAL_KEYS)}`;

function putRow(name: string, namespace: string, kind: "plain" | "atomic", bytes: number): Row {
  const next = (serial: number): Asked => ({
    method: "PUT",
    path: anyPathIn(namespace),
    body: `${serial}`.padEnd(bytes),
  });
  return {
    name,
    ...FULL,
    warmUps: 30_000,
    async gyre(gyre) {
      await usualKeys(gyre, namespace, kind);
      return onSockets(gyre.ports, next);
    },
    ...(kind === "plain" && { floor: (ports) => onSockets(ports, next) }),
  };
}

function pairOfPuts(): string {
  const value = btoa(VALUE);
  const first = below(USUAL_KEYS);
  const second = (first + 1 + below(USUAL_KEYS - 1)) % USUAL_KEYS;
  const ops = [first, second].map((index) => ({ op: "put", key: `key-${index}`, value }));
  return JSON.stringify({ ops });
}

export const LOAD_ROWS: readonly Row[] = [
  putRow("load-put", "load", "plain", VALUE.length),
  {
    name: "load-get",
    ...FULL,
    warmUps: 30_000,
    async gyre(gyre) {
      await usualKeys(gyre, "load", "plain");
      return onSockets(gyre.ports, () => ({ method: "GET", path: anyPathIn("load"), body: "" }));
    },
  },
  putRow("load-put-4k", "load-4k", "plain", 4_096),
  putRow("load-atomic-put", "load-atomic", "atomic", VALUE.length),
  {
    name: "load-atomic-client",
    ...FULL,
    warmUps: 10_000,
    async gyre(gyre) {
      await namespaceOf(gyre, "load-client", "atomic");
      const { createClient } = gyre.module("client/client.ts");
      const client = createClient({ endpoints: gyre.urls, namespace: "load-client" });
      return { call: (serial) => client.put(`key-${below(CLIENT_KEYS)}`, textOf(serial)) };
    },
  },
  {
    name: "load-atomic-hot",
    ...FULL,
    warmUps: 20_000,
    async gyre(gyre) {
      await usualKeys(gyre, "load-atomic", "atomic");
      const path = "/v1/kv/load-atomic/hot";
      return onSockets(gyre.ports, (serial) => ({ method: "PUT", path, body: textOf(serial) }));
    },
  },
  {
    name: "atomic-put-alone",
    warmUps: 500,
    async gyre(gyre) {
      const client = await namespaceOf(gyre, "load-atomic", "atomic");
      return { call: (serial) => client.put(`key-${below(USUAL_KEYS)}`, textOf(serial)) };
    },
  },
  {
    name: "load-transaction",
    ...FULL,
    warmUps: 8_000,
    async gyre(gyre) {
      await usualKeys(gyre, "load-pairs", "transactions");
      const path = "/v1/transaction/load-pairs";
      return onSockets(gyre.ports, () => ({ method: "POST", path, body: pairOfPuts() }));
    },
  },
];
