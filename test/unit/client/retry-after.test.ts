/** How the client honours Retry-After. */
import { beforeEach, expect, test } from "bun:test";
import { createClient, GyreError } from "../../../src/client/client.ts";
import {
  createNet,
  EU,
  type Net,
  refusal,
  rejection,
  US,
  value,
} from "../../support/client-net.ts";

const DATE = "Thu, 01 Jan 2026 00:00:00 GMT";

let net: Net;

beforeEach(() => {
  net = createNet();
});

const busy = (headers: Record<string, string>) => refusal(503, "overloaded", {}, headers);

test("a date is compared with the server's Date header, or with our clock without one", async () => {
  const later = "Thu, 01 Jan 2026 00:00:03 GMT";
  const client = createClient({ endpoints: EU, world: net.world });
  net.servers.set(EU, busy({ "retry-after": later, date: DATE }));
  expect(await rejection(client.get("k"))).toMatchObject({ retryAfterSeconds: 3 });
  // The jitter, which is a quarter here, leaves no time for a third pause. The second keeps a second for its attempt.
  expect(net.calls).toHaveLength(3);
  expect(net.sleptMs).toBe(7_312.5);
  const problem = { code: "overloaded" };
  const headers = new Headers({ "retry-after": "Fri, 01 Jan 2999 00:00:00 GMT" });
  const error = new GyreError({ status: 503, headers, endpoint: EU }, problem);
  expect(error.retryAfterSeconds).toBeGreaterThan(86_400);
});

test.each([
  ["0", 0],
  ["120", 120],
  ["Wed, 31 Dec 2025 23:59:00 GMT", 0],
  ["soon", null],
  ["", null],
] as const)("%j is %j seconds", (text, seconds) => {
  const headers = new Headers({ "retry-after": text, date: DATE });
  const error = new GyreError({ status: 503, headers, endpoint: EU }, {});
  expect(error.retryAfterSeconds).toBe(seconds);
});

test("a Retry-After beyond the timeout fails the request at once", async () => {
  const client = createClient({ endpoints: EU, world: net.world });
  net.servers.set(EU, busy({ "retry-after": "30" }));
  expect(await rejection(client.get("k"))).toMatchObject({ retryAfterSeconds: 30 });
  expect(net.calls).toEqual([EU]);
  expect(net.sleptMs).toBe(0);
});

test("a server that sent Retry-After is avoided in favour of one that did not", async () => {
  const client = createClient({ endpoints: [EU, US], world: net.world });
  let tries = 0;
  net.servers.set(EU, busy({ "retry-after": "30" }));
  net.servers.set(US, () => (++tries < 3 ? busy({})() : value()));
  await client.get("k");
  expect(net.calls).toEqual([EU, US, US, US]);
});

test("an abort ends the backoff at once", async () => {
  const abort = new AbortController();
  const sleep = () => {
    abort.abort(new Error("enough"));
    return new Promise<void>(() => undefined);
  };
  const client = createClient({ endpoints: EU, world: { ...net.world, sleep } });
  net.servers.set(EU, (_target, init) => {
    init.signal?.throwIfAborted();
    return busy({ "retry-after": "5" })();
  });
  expect(await client.get("k", { signal: abort.signal }).catch(String)).toBe("Error: enough");
});
