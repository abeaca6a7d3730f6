/** The connection of a watch on each runtime, whose HTTP servers differ in backpressure, disconnects and shutdown. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { createEventParser, type EventFields } from "../../src/client/watch/event-parser.ts";
import { ALLOW_ANONYMOUS } from "../campaigns/upgrade/tokens.ts";
import { gyreCommand, RUNTIMES } from "../support/harness/dev-cluster.ts";
import { ask, jsonOf, until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { createAdminToken } from "../support/released/operator.ts";

/** Their events take 32 MB, several times what the kernel buffers for a connection. */
const FLOOD_PUTS = 96;
const FLOOD_VALUE = new Uint8Array(250_000);

const streams: Stream[] = [];
afterEach(() => {
  for (const { response } of streams.splice(0)) response.destroy();
});

/** Over node:http, which stops reading its socket when it is paused. */
class Stream {
  readonly response: IncomingMessage;
  readonly events: EventFields[] = [];

  constructor(response: IncomingMessage) {
    this.response = response;
    const parse = createEventParser();
    response.on("data", (chunk) => this.events.push(...parse(chunk))).on("error", () => undefined);
    streams.push(this);
  }

  /** Waits for an event, and returns it after all that came before it. */
  async takeThrough(name: string, hasData = ""): Promise<EventFields[]> {
    const isWanted = (event: EventFields) =>
      event.get("event") === name && event.get("data")?.includes(hasData);
    const count = await until(
      name,
      () => this.events.findIndex(isWanted) + 1 || undefined,
      60_000,
      1,
    );
    return this.events.splice(0, count);
  }

  /** The status in the `end` event, once the response has ended in order. */
  async endStatus(): Promise<number> {
    const end = (await this.takeThrough("end")).at(-1);
    await until("the last chunk", () => this.response.complete || undefined);
    return JSON.parse(end?.get("data") ?? "").status;
  }
}

describe.each(RUNTIMES)("a watch on %s", (runtime) => {
  const cluster = new ServeCluster({
    nodes: 1,
    regions: ["eu"],
    runtime,
    flags: [ALLOW_ANONYMOUS],
  });
  beforeAll(() => cluster.start());
  afterAll(() => cluster.close());
  const at = (path: string): string => cluster.node(0).url + path;

  /** Resolves at the first mark. The long beat keeps marks from waking a stream that would otherwise hang. */
  async function open(query: string, headers: Record<string, string> = {}) {
    const request = get(at(`/v1/watch/default?beat=30&${query}`), { headers, agent: false });
    const stream = new Stream((await once(request, "response"))[0]);
    const events = await stream.takeThrough("sync");
    return {
      stream,
      names: events.map((event) => event.get("event")),
      id: events.at(-1)?.get("id") ?? "",
    };
  }

  function untilWatchers(count: number): Promise<true> {
    const line = new RegExp(`^gyre_watchers ${count}$`, "m");
    return until(
      `${count} watchers`,
      async () => line.test(String((await ask(at("/metrics"))).body)) || undefined,
    );
  }

  test("keeps little for readers that stop reading: one catches up, and one that disconnects is released", async () => {
    const opened = async () => (await open("key=flood&values=true")).stream;
    const [live, stalled, gone] = await Promise.all([opened(), opened(), opened()]);
    stalled.response.pause();
    gone.response.pause();
    const sizeOf = (put: number): string => `"size":${FLOOD_VALUE.length - put},`;
    for (let put = 1; put <= FLOOD_PUTS; put++) {
      await ask(at("/v1/kv/default/flood"), { method: "PUT", body: FLOOD_VALUE.subarray(put) });
      await live.takeThrough("put", sizeOf(put));
    }
    await untilWatchers(3);
    gone.response.destroy();
    await untilWatchers(2);
    stalled.response.resume();
    // Each older value that arrives now was held in some buffer.
    expect((await stalled.takeThrough("put", sizeOf(FLOOD_PUTS))).length).toBeLessThan(
      FLOOD_PUTS / 2,
    );
  });

  test("is released when its reader disconnects, even before the response", async () => {
    for (let i = 0; i < 20; i++) {
      const request = get(at("/v1/watch/default?beat=30"), { agent: false }).on(
        "error",
        () => undefined,
      );
      await once(request, "finish");
      request.destroy();
    }
    const { stream } = await open("key=quiet");
    await untilWatchers(1);
    stream.response.destroy();
    await untilWatchers(0);
  });

  test("resumes from its own id, resets after a foreign one, and refuses a malformed one", async () => {
    const { id } = await open("key=a");
    await ask(at("/v1/kv/default/a"), { method: "PUT", body: "1" });
    expect((await open("key=a", { "last-event-id": id })).names).toEqual(["put", "sync"]);
    expect((await open("key=b", { "last-event-id": id })).names).toEqual(["reset", "sync"]);
    for (const bad of [
      "0",
      "no id",
      "\u00e9",
      id.slice(0, -2),
      `${id}, ${id}`,
      "A".repeat(8_000),
    ]) {
      const response = await ask(at("/v1/watch/default?key=a"), {
        headers: { "last-event-id": bad },
      });
      expect(response.status).toBe(400);
    }
  });

  test("ends with 401 in place of the first event after its token is revoked", async () => {
    const headers = {
      authorization: `Bearer ${await createAdminToken(gyreCommand("bun"), cluster)}`,
    };
    const body = JSON.stringify({ grants: [{ allow: ["read"], namespace: "default" }] });
    const created = await ask(at("/v1/tokens"), { method: "POST", headers, body });
    const { id, token } = jsonOf<{ id: string; token: string }>(created);
    const { stream } = await open("key=secret", { authorization: `Bearer ${token}` });
    await ask(at(`/v1/tokens/${id}`), { method: "DELETE", headers });
    await ask(at("/v1/kv/default/secret"), { method: "PUT", body: "1" });
    await until("the end", () => stream.response.complete || undefined);
    expect(stream.events.map((event) => event.get("event"))).not.toContain("put");
    expect(await stream.endStatus()).toBe(401);
  });

  test("is ended in order by SIGTERM, and not cut off after the grace period", async () => {
    const { stream } = await open("key=quiet");
    expect(await cluster.node(0).stop()).toBe(0);
    expect(await stream.endStatus()).toBe(503);
  });
});
