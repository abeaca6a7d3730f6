/** Makes each call twice, with the default client and with one that was given `fetch`, and compares all that shows. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { hash } from "node:crypto";
import { subscribe } from "node:diagnostics_channel";
import { createClient } from "../../../src/client/client.ts";
import { type Case, drawCase } from "./cases.ts";
import { type Identity, type Protocol, type Reply, serve } from "./servers.ts";

export interface Network {
  readonly protocol: Protocol;
  readonly tls: Identity;
  /** Nothing listens on it. */
  readonly closedPort: number;
}

const CASES_AT_ONCE = 8;
const READY: Reply = { status: 200, headers: [], body: Buffer.alloc(0), framing: "length" };

/** The URLs that reached the dispatcher without passing through `fetch`. */
export const sentDirectly: string[] = [];

Error.stackTraceLimit = 50;
subscribe("undici:request:create", (message) => {
  const { origin, path } = (message as { request: { origin: unknown; path: string } }).request;
  if (new Error().stack?.includes("node-dispatcher.ts")) sentDirectly.push(`${origin}${path}`);
});

/** @throws for the first seed that differs, or whose ordinary request went through `fetch`. */
export async function compare(network: Network, firstSeed: number, count: number): Promise<void> {
  let next = firstSeed;
  const work = async (): Promise<void> => {
    while (next < firstSeed + count) {
      const seed = next++;
      await compareOne(network, seed).catch((cause) => {
        throw new Error(`Seed ${seed} (${drawCase(seed).name}) failed`, { cause });
      });
    }
  };
  await Promise.all(Array.from({ length: CASES_AT_ONCE }, work));
}

async function compareOne(network: Network, seed: number): Promise<void> {
  const drawn = drawCase(seed);
  const byFetch = await run(network, drawn, (url, init) => fetch(url, init));
  const byDefault = await run(network, drawn, undefined);
  assert.deepEqual(byDefault.seen, byFetch.seen);
  assert(!byFetch.wasDirect, "A given fetch was bypassed");
  if (drawn.isOrdinary) assert(byDefault.wasDirect, "An ordinary request went through fetch");
}

const uses = new Map<number, number>();

/** Clients share what they know of an endpoint, so a port that is used again gets a path to tell them apart. */
export function endpointOf(protocol: Protocol, port: number): string {
  const count = uses.get(port) ?? 0;
  uses.set(port, count + 1);
  const path = count > 0 ? `/again${count}` : "";
  return `${protocol === "http" ? "http" : "https"}://127.0.0.1:${port}${path}`;
}

async function run(
  { protocol, tls, closedPort }: Network,
  drawn: Case,
  given: ((url: string, init: RequestInit) => Promise<Response>) | undefined,
): Promise<{ seen: object; wasDirect: boolean }> {
  const controller = new AbortController();
  const requests: string[] = [];
  const server = await serve(protocol, tls, {
    replyTo: (request) => {
      // Whether a probe is sent depends on time.
      if (request.includes("/readyz")) return READY;
      requests.push(request);
      return drawn.replies[Math.min(requests.length, drawn.replies.length) - 1] as Reply;
    },
    onHang: () => setImmediate(() => controller.abort(drawn.reason)),
  });
  const origin = endpointOf(protocol, drawn.isRefused ? closedPort : server.port);
  const sentBefore = sentDirectly.length;
  const call = async (): Promise<unknown> => {
    const endpoints = drawn.endpoint(origin);
    const client = createClient({ ...drawn.options, endpoints, ...(given && { fetch: given }) });
    return await drawn.call(client, controller);
  };
  const outcome = await call().then(
    (result) => ({ result }),
    (error) => ({ error, isReason: error === drawn.reason }),
  );
  // A connection that an abort leaves open makes the test hang here.
  await server.released();
  server.close();
  return {
    seen: {
      requests: requests.map(masked).map(brief),
      outcome: JSON.parse(masked(JSON.stringify(outcome, shown))),
    },
    wasDirect: sentDirectly.slice(sentBefore).some((url) => url.includes(`${origin}/`)),
  };
}

/** Hides the values that are random or depend on time, but not their headers' names and places. */
function masked(text: string): string {
  return text
    .replace(/(?<=127\.0\.0\.1:)\d+|\/again\d+/g, "")
    .replace(
      /^(gyre-timeout(?=: \d{3}|\n)|gyre-write-id|gyre-echo|gyre-issued|idempotency-key)(: |\n).*/gim,
      "$1$2...",
    );
}

/** A failed assertion would take gigabytes to compare long texts. */
function brief(text: string): string {
  return text.length < 1_000 ? text : `${text.slice(0, 900)}... ${hash("sha1", text)}`;
}

/** A replacer for JSON.stringify, which adds what it would leave out. */
function shown(this: Record<string, unknown>, name: string, value: unknown): unknown {
  const original = this[name];
  if (original instanceof Uint8Array) {
    const { constructor: type, buffer } = original;
    return [type.name, buffer.byteLength, brief(Buffer.from(original).toString("latin1"))];
  }
  if (typeof value === "string") return brief(value);
  // The counts and local ports of a connection.
  if (name === "socket") return typeof value;
  if (original instanceof Error) {
    const { name: errorName, message, cause } = original;
    return { ...original, type: original.constructor.name, name: errorName, message, cause };
  }
  return original instanceof Object && "bytes" in original ? { ...original } : value;
}
