/** A client that routes. Each key of the namespace `single` has one of the three nodes as its only owner. */
import { createClient, type GyreClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { routing } from "../../../src/client/routing/routing.ts";
import { type Cases, check, same } from "./context.ts";

/** The test runs it once more, which in a Worker is another request. */
export const ROUTING_CASE = "routes keys to their owners, with a new client for each call";
const NODES = 3;
const KEYS = 40;
const ROUNDS_MAX = 200;
const LOOKUP_PAUSE_MS = 50;

const sent: URL[] = [];
let hasLearned = false;

/** One function for all clients, so that they share what they learn. */
function recorded(url: string, init: RequestInit): Promise<Response> {
  sent.push(new URL(url));
  return fetch(url, init);
}

/** The origins of the requests that `call` sends to a route. */
async function originsOf(route: string, call: () => Promise<unknown>): Promise<string[]> {
  sent.length = 0;
  await call();
  return sent.filter(({ pathname }) => pathname.startsWith(route)).map(({ origin }) => origin);
}

export const ROUTING_CASES: Cases = {
  [ROUTING_CASE]: async ({ key, nodeUrl, store }) => {
    const options = {
      endpoints: nodeUrl,
      namespace: "single",
      routing,
      world: { fetch: recorded },
    };
    const client = (): GyreClient => createClient(options);
    const keys = Array.from({ length: KEYS }, (_, i) => `${key}é${i}`);
    const puts = keys.map((each) => ({ op: "put", key: each, text: each }) as const);
    const putAll = () => originsOf("/v1/batch/", () => client().batch(puts));
    for (let round = 0; !hasLearned; round++) {
      check(round < ROUNDS_MAX, "the client learns the owners", sent);
      const gets = keys.map((each) => ({ op: "get", key: each }) as const);
      const origins = await originsOf("/v1/batch/", () => client().batch(gets));
      hasLearned = origins.length === NODES;
      if (!hasLearned) await new Promise((resolve) => setTimeout(resolve, LOOKUP_PAUSE_MS));
    }
    same([(await putAll()).length, sent.length], [NODES, NODES]);

    const coalescing = createClient({ ...options, coalesce });
    const getAll = async () =>
      same(await Promise.all(keys.map((k) => coalescing.getText(k))), keys);
    // The first batches to each node are small.
    await getAll();
    same(new Set(await originsOf("/v1/", getAll)).size, NODES);
    same(sent.length, NODES);

    const putEach = () => Promise.all(keys.map((each) => client().put(each, "again")));
    same(new Set(await originsOf("/v1/kv/", putEach)).size, NODES);
    same((await store.read(keys[0] as string, "single")).text, "again");
  },
};
