/** Timeouts and aborts. */
import { expect, spyOn, test } from "bun:test";
import { createClient } from "../../../src/client/client.ts";
import { onAbort } from "../../../src/client/transport/signals.ts";
import { createNet, EU, silent, stored, US, value } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

test.each([300, 3_000, 6_000])(
  "a get with a timeout of %d ms leaves an unresponsive server in time",
  async (timeoutMs) => {
    const net = createNet();
    net.servers.set(EU, silent(net)).set(US, value);
    const client = createClient({ endpoints: [EU, US], timeoutMs, world: net.world });
    expect(await client.getText("k")).toBe("v");
    expect(net.nowMs).toBeLessThan(timeoutMs);
  },
);

test("a queued call of a session ends with its signal, is never sent, and keeps the others in order", async () => {
  const net = createNet();
  const first = Promise.withResolvers<Response>();
  const targets: string[] = [];
  net.servers.set(EU, (target) => (targets.push(target) === 1 ? first.promise : stored()));
  const session = createClient({ endpoints: EU, world: net.world }).session();
  const controller = new AbortController();
  const a = session.put("a", "v");
  const b = reasonOf(session.put("b", "v", { signal: controller.signal }));
  const c = session.put("c", "v");
  controller.abort("enough");
  expect(await b).toBe("enough");
  expect(targets).not.toContain("/v1/kv/default/c");
  first.resolve(await stored());
  await Promise.all([a, c]);
  expect(targets).toEqual(["/v1/kv/default/a", "/v1/kv/default/c"]);
});

test("many calls share one listener on a signal", async () => {
  const net = createNet();
  net.servers.set(EU, value);
  const { signal } = new AbortController();
  let listeners = 0;
  Object.assign(signal, { addEventListener: () => listeners++ });
  const client = createClient({ endpoints: EU, world: net.world });
  await Promise.all(Array.from({ length: 20 }, () => client.get("k", { signal })));
  expect(listeners).toBe(1);
});

// On Deno, the listener on a call's timeout kept a finished program running for ten seconds.
test("a signal's listener goes with its last follower, and returns with the next", () => {
  const controller = new AbortController();
  const removed = spyOn(controller.signal, "removeEventListener");
  const heard: string[] = [];
  const follow = (name: string) => onAbort(controller.signal, () => heard.push(name));
  const [first, second] = [follow("first"), follow("second")];
  first();
  expect(removed).toHaveBeenCalledTimes(0);
  second();
  expect(removed).toHaveBeenCalledTimes(1);
  follow("third");
  follow("fourth");
  second();
  controller.abort();
  expect(heard).toEqual(["third", "fourth"]);
});
