import { expect, test } from "bun:test";
import { withWanDelay } from "../../../runtimes/peer-transport/wan-transport.ts";
import type { Transport } from "../../../src/env/transport.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";

const EU = "http://127.0.0.1:8101";
const US = "http://127.0.0.1:8102";

async function callTook(
  url: string,
): Promise<{ sentMs: number; answeredMs: number; timeoutMs: number }> {
  const clock = new VirtualClock();
  const took = { sentMs: -1, answeredMs: -1, timeoutMs: -1 };
  const near: Transport = {
    call: (request) => {
      took.sentMs = clock.monotonicMs();
      took.timeoutMs = request.timeoutMs;
      return Promise.resolve({ status: 200, auth: "", body: new Uint8Array() });
    },
  };
  const regions = new Map([
    [EU, "eu"],
    [US, "us"],
  ]);
  const transport = withWanDelay(near, clock, { region: "eu", delayMs: 40, regions });
  void transport
    .call({ url, path: "/", auth: "", body: new Uint8Array(), timeoutMs: 1000 })
    .then(() => {
      took.answeredMs = clock.monotonicMs();
    });
  await clock.run(500);
  return took;
}

test("a request to another region is delayed in both directions, within its timeout", async () => {
  expect(await callTook(US)).toEqual({ sentMs: 40, answeredMs: 80, timeoutMs: 920 });
});

test("a request within the region, or to an unlisted address, is not delayed", async () => {
  for (const url of [EU, "http://127.0.0.1:9999"]) {
    expect(await callTook(url)).toEqual({ sentMs: 0, answeredMs: 0, timeoutMs: 1000 });
  }
});

test("frames to another region are delayed in both directions, and the close follows them", async () => {
  const clock = new VirtualClock();
  const events: string[] = [];
  const note = (what: string): void => void events.push(`${what} ${clock.monotonicMs()}`);
  const response = { status: 101, auth: "", body: new Uint8Array() };
  const echoing: Transport = {
    call: () => Promise.resolve(response),
    upgrade: (_, far) => {
      const write = (bytes: Uint8Array): void => {
        note("arrived");
        far.onData(bytes);
      };
      return Promise.resolve({ ...response, socket: { write, close: () => far.onClose() } });
    },
  };
  const regions = new Map([[US, "us"]]);
  const transport = withWanDelay(echoing, clock, { region: "eu", delayMs: 40, regions });
  const request = { url: US, path: "/", auth: "", body: response.body, timeoutMs: 1000 };
  const reader = {
    onData: () => note("echoed"),
    onClose: () => note("closed"),
    drain: () => note("drain"),
  };
  void transport.upgrade?.(request, reader).then(({ socket }) => {
    note("open");
    socket?.write(Uint8Array.of(1));
    socket?.close();
  });
  await clock.run(500);
  expect(events).toEqual(["open 80", "arrived 120", "echoed 160", "closed 160"]);
});
