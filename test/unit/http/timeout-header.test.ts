/** Gyre-Timeout shortens the node's timeout on every interface. */
import { beforeEach, expect, test } from "bun:test";
import { createHttpWorld, type HttpWorld } from "../../support/http-world.ts";
import { bound } from "./cloudflare/requests.ts";

let world: HttpWorld;
beforeEach(async () => {
  world = await createHttpWorld();
});

const waiting = (ms: string) => ({ headers: { "gyre-timeout": ms } });
const timeouts = (): number[] =>
  [...world.store.gets, ...world.store.puts, ...world.store.lists].map((each) => each.timeoutMs);

test("a get, a put and a list end early enough for their response to arrive", async () => {
  await world.call("GET", "/v1/kv/default/k", waiting("2000"));
  await world.call("PUT", "/v1/kv/default/k", { ...waiting("2000"), body: "v" });
  await world.call("GET", "/v1/keys/default", waiting("2000"));
  expect(timeouts()).toEqual([1750, 1750, 1750]);
});

test("so do those of the Cloudflare API", async () => {
  await bound(world, "GET", "/k", waiting("2000"));
  await bound(world, "PUT", "/k", { ...waiting("2000"), body: "v" });
  await bound(world, "GET", "/", waiting("2000"));
  expect(timeouts()).toEqual([1750, 1750, 1750]);
});

test("the header neither lengthens the timeout nor shortens it below half a second", async () => {
  await world.call("GET", "/v1/kv/default/usual");
  await world.call("GET", "/v1/kv/default/long", waiting("3600000"));
  await world.call("GET", "/v1/kv/default/short", waiting("1"));
  const [usualMs = 0] = timeouts();
  expect(timeouts()).toEqual([usualMs, usualMs, 500]);
});

test.each(["0", "-1", "1.5", "1e3", "soon"])("the value %s is refused", async (ms) => {
  const response = await world.call("PUT", "/v1/kv/default/k", { ...waiting(ms), body: "v" });
  expect([response.status, world.store.puts.length]).toEqual([400, 0]);
});
