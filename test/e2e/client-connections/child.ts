/** child.ts CASE URL [CA_FILE]: runs a case, and prints its result as JSON. Ends when its stdin closes. */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import process from "node:process";
import { type ClientOptions, createClient, type GyreClient } from "../../../src/client/client.ts";

const [name = "", endpoints = "", caFile = ""] = process.argv.slice(2);
const load = createRequire(new URL("../../../scripts/packages/http-libraries/", import.meta.url));
const ownFetch = fetch;

const connect = (options: Partial<ClientOptions> = {}): GyreClient =>
  createClient({ endpoints, retries: 0, timeoutMs: 30_000, ...options });

/** The fields of a call's error, or "ok". */
function outcomeOf(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    () => "ok",
    (error) => ({ ...error, message: error.message }),
  );
}

/** The server responds with the protocol of the request, in the ETag. */
async function protocolsOf(client: GyreClient): Promise<unknown[]> {
  const results = [
    await client.get("k"),
    await client.getStream("k"),
    await client.put("k", new Uint8Array(100_000)),
    await client.put("k", new Blob(["v"]).stream()),
  ];
  return [...new Set(results.map((result) => (result as { etag: unknown }).etag))];
}

const CASES: Record<string, () => Promise<unknown>> = {
  async protocols() {
    const passing = (url: string, init: RequestInit) => ownFetch(url, init);
    const byDefault = await protocolsOf(connect());
    const given = await protocolsOf(connect({ fetch: passing }));
    Object.assign(globalThis, { fetch: passing });
    const wrapped = await protocolsOf(connect());
    const application = (await ownFetch(endpoints)).headers.get("etag");
    return { byDefault, given, wrapped, application };
  },

  /** Only the application's own dispatcher or Deno client trusts the server. */
  async "own connections"() {
    const ca = readFileSync(caFile, "utf8");
    const own =
      "Deno" in globalThis
        ? { client: Reflect.get(globalThis, "Deno").createHttpClient({ caCerts: [ca] }) }
        : { dispatcher: new (load("undici8").Agent)({ connect: { ca } }) };
    const first = (url: string, init: RequestInit) => ownFetch(url, { ...own, ...init });
    const last = (url: string, init: RequestInit) => ownFetch(url, { ...init, ...own });
    const given = [first, last].map((fetch) => outcomeOf(connect({ fetch }).get("k")));
    const outcomes = await Promise.all(given);
    Object.assign(globalThis, { fetch: first });
    return [...outcomes, await outcomeOf(connect().get("k"))];
  },

  /** The server never ends the handshake, and counts the sockets. */
  async "ends while connecting"() {
    const stop = new AbortController();
    process.stdin.once("data", () => stop.abort());
    const { signal } = stop;
    const given = connect({ fetch: (url, init) => ownFetch(url, { ...init }) });
    const calls = [connect().get("k", { signal }), connect().getStream("k", { signal })];
    await Promise.all([...calls, given.get("k", { signal })].map(outcomeOf));
    return "ended";
  },

  /** The server responds with the key, and sends the response to the previous request first. */
  async "doubled responses"() {
    const client = connect();
    const results: unknown[] = [];
    for (const key of ["a", "b", "c", "d"]) {
      const text = await client.getText(key).catch((error) => error.message);
      results.push(text === key ? "right" : text);
    }
    return results;
  },

  async "retrying dispatchers"() {
    const { Agent, RetryAgent, interceptors, setGlobalDispatcher } = load("undici8");
    const retries = { maxRetries: 1, minTimeout: 1, retryAfter: false };
    const client = connect();
    setGlobalDispatcher(new Agent().compose(interceptors.responseError()));
    const missing = (await client.get("missing")).status;
    const refused = await outcomeOf(client.put("412", "v"));
    setGlobalDispatcher(new Agent().compose(interceptors.retry(retries)));
    const limited = await outcomeOf(client.delete("429"));
    setGlobalDispatcher(
      new RetryAgent(new Agent(), { ...retries, errorCodes: ["UND_ERR_SOCKET"] }),
    );
    const repeated = await outcomeOf(client.delete("lost-then-403"));
    const stream = await outcomeOf(client.put("lost-stream", new Blob(["value"]).stream()));
    const executed = await outcomeOf(client.delete("last"));
    const unsent = await outcomeOf(connect({ endpoints: `${endpoints}/again` }).delete("k"));
    return { missing, refused, limited, repeated, stream, executed, unsent };
  },

  async "few connections"() {
    const { Agent, RetryAgent, setGlobalDispatcher } = load("undici8");
    const open = (): Promise<unknown> => outcomeOf(connect().watch({ key: "k" }).next());
    setGlobalDispatcher(new Agent({ connections: 4 }));
    const watches = [await open(), await open(), await open()];
    const gets = await Promise.all(["a", "b", "c"].map((key) => outcomeOf(connect().get(key))));
    // This one hides its limit.
    setGlobalDispatcher(new RetryAgent(new Agent({ connections: 1 })));
    await open();
    return { watches, gets, blocked: await outcomeOf(connect().get("k", { timeoutMs: 50 })) };
  },
};

process.stdin.on("end", () => process.exit(0)).resume();
console.log(JSON.stringify(await CASES[name]?.()));
