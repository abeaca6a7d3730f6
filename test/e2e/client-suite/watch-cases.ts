/** Watch and mirror over each runtime's fetch. In Chromium they cross origins, so Last-Event-ID needs a preflight. */
import { createClient, type GyreMirror, type WatchEvent } from "../../../src/client/client.ts";
import { type Cases, check, errorOf, same } from "./context.ts";

/** The largest value that an event carries. It spans many chunks. */
const LARGEST = "é".repeat(128 * 1024);
/** On a saturated machine a node stalls, and refuses requests for a while. */
const retries = 20;

/** Reads a watch on demand. The client reconnects only during a read, so a case can write while it is away. */
function readerOf(events: AsyncIterator<WatchEvent, void>) {
  const reader = {
    values: new Map<string, string | undefined>(),
    ids: [] as string[],
    resets: 0,
    until: async (isDone: (event: WatchEvent) => boolean): Promise<void> => {
      for (;;) {
        const { value: event } = await events.next();
        check(event, "the watch goes on");
        if (event.type === "put") reader.values.set(event.key, event.value?.text());
        else if (event.type === "delete") reader.values.delete(event.key);
        else if (event.type === "sync") reader.ids.push(event.id);
        else reader.resets++;
        if (isDone(event)) return;
      }
    },
  };
  return reader;
}

function shows(mirror: GyreMirror, key: string, text: string | undefined): Promise<void> {
  return new Promise((resolve) => {
    const look = (): void => void (mirror.getText(key) === text && resolve());
    mirror.onChange(look);
    look();
  });
}

export const WATCH_CASES: Cases = {
  "a watch resumes at another node, misses nothing, and closes its connection": async ({
    key,
    gyre,
    relay,
    store,
  }) => {
    const [one, other] = [await relay(), await relay({ node: 1 })];
    await store.write(`${key}old`, "1");
    let inUse = "";
    const noting = (url: string, init: RequestInit): Promise<Response> => {
      inUse = new URL(url).origin;
      return fetch(url, init);
    };
    const client = createClient({
      endpoints: [one.url, other.url],
      retries,
      world: { fetch: noting },
    });
    const events = client.watch({ prefix: key, state: true, values: true });
    const reader = readerOf(events);
    await reader.until(({ type }) => type === "sync");
    same([...reader.values], [[`${key}old`, "1"]]);
    await store.write(`${key}large`, LARGEST);
    await reader.until(() => reader.values.get(`${key}large`) === LARGEST);

    const [first, second] = inUse === one.url ? [one, other] : [other, one];
    const { resets } = reader;
    await first.cut("for-good");
    await gyre.delete(`${key}old`);
    await store.write(`${key}\n😀`, "2");
    await reader.until(() => reader.values.has(`${key}\n😀`) && !reader.values.has(`${key}old`));
    const resumed = await second.exchanges();
    check(reader.ids.includes(resumed.at(-1)?.lastEventId ?? ""), "it sends its id", resumed);
    same(reader.resets, resets);
    await events.return();
    await second.untilIdle();
  },

  "a mirror follows changes across a cut connection, and closes it": async ({
    key,
    gyre,
    relay,
    store,
  }) => {
    const relayed = await relay();
    await store.write(key, '{"on":true}');
    const mirror = await relayed.gyre.mirror(key, { maxStaleMs: 60_000, retries });
    same(mirror.getJson(key), { on: true });
    await relayed.cut("once");
    await store.write(`${key}new`, "1");
    await shows(mirror, `${key}new`, "1");
    await gyre.delete(key);
    await shows(mirror, key, undefined);
    same(mirror.keys(), [`${key}new`]);
    mirror.close();
    await mirror.closed;
    await relayed.untilIdle();
  },

  "two mirrors of one atomic key run side by side, and pass a server that is down": async ({
    key,
    relay,
    nodeUrl,
    gyre,
  }) => {
    const namespace = "atomic";
    const endpoints = [(await relay({ outage: "a refused connection" })).url, nodeUrl];
    const client = createClient({ endpoints, namespace, retries });
    const mirrors = await Promise.all([client.mirror(key), client.mirror(key)]);
    for (const total of ["1", "2"]) {
      await gyre.add(key, 1, { namespace });
      for (const mirror of mirrors) await shows(mirror, key, total);
    }
    for (const mirror of mirrors) mirror.close();
  },

  "a refused watch throws the node's error": async ({ gyre }) => {
    const calls = [
      gyre.watch({ lastEventId: "junk" }).next(),
      gyre.mirror("", { namespace: "none" }),
    ];
    const errors = (await Promise.all(calls.map(errorOf))) as { readonly code?: string }[];
    same(
      errors.map(({ code }) => code),
      ["bad_request", "namespace_not_found"],
    );
  },
};
