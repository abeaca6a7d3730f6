/** What an application may have put beneath the client. Each setup has a process of its own, and throws if it fails. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { mock } from "node:test";
import { type Identity, type Reply, serve, startProxy } from "./servers.ts";

export interface Given {
  /** Has `ca.pem`, and the certificates `trusted` and `stranger`, of which that authority has signed the first. */
  readonly folder: string;
  readonly closedPort: number;
  readonly proxyPort: number;
  /** The package that the setup uses. */
  readonly library: string;
  readonly seeds: number;
}

const load = createRequire(new URL("../../../scripts/packages/http-libraries/", import.meta.url));
/** Loaded late, so that a setup can come first. */
const loadClient = () => import("../../../src/client/client.ts");
const loadCompare = () => import("./compare.ts");

const LONG_AGO = new Date(1_000_000_000_000).toUTCString();

export const SETUPS: Readonly<Record<string, (given: Given) => Promise<void>>> = {
  async nothing(given) {
    await compareOver("http", given, given.seeds);
    // The first response has set the clock that dates writes.
    const { requests } = await getAndPut(given);
    assert.match(requests[1] ?? "", /^gyre-write-id: .*\.1000000\d{6}\r$/m);
    const { dispatchOptionsOf } = await import("../../../src/client/undici/dispatch-options.ts");
    const isLeftToFetch = (port: number): boolean =>
      !dispatchOptionsOf(`http://127.0.0.1:${port}`, { method: "GET", target: "/" }, {});
    assert.deepEqual([10_080, 10_081].map(isLeftToFetch), [true, false], "fetch refuses 10080");
  },

  async "extra-authority"(given) {
    await compareOver("https", given, given.seeds);
    await compareOver("https", given, 10, "stranger");
    assert.equal(await readOverTls(given, "trusted"), "stored");
    await assert.rejects(readOverTls(given, "stranger"), /certificate/);
    // The client cannot keep this one on HTTP/1.1.
    const { Agent, setGlobalDispatcher } = load("undici8");
    setGlobalDispatcher(new Agent({ connect: { allowH2: true } }));
    await compareOver("h2", given, given.seeds);
  },

  async "environment-proxy"(given) {
    const proxy = await startProxy(given.proxyPort);
    await compareOver("http", given, given.seeds);
    await assertProxied(given, proxy.connections);
  },

  async agents(given) {
    const undici = load(given.library);
    await assert.rejects(readOverTls(given, "trusted"), /certificate/);
    const ca = readFileSync(join(given.folder, "ca.pem"));
    undici.setGlobalDispatcher(new undici.Agent({ connect: { ca } }));
    assert.equal(await readOverTls(given, "trusted"), "stored");
    await compareOver("https", given, given.seeds);

    const proxy = await startProxy();
    undici.setGlobalDispatcher(new undici.ProxyAgent({ uri: proxy.url, token: "Basic abc" }));
    await compareOver("http", given, given.seeds);
    await assertProxied(given, proxy.connections);

    await assertInterceptorsWork(given, undici);
    await assertMockAgentWorks(given, undici);
  },

  /** Fails if a release of Node starts to use that dispatcher, which the client would then bypass. */
  async "ignored-dispatcher"(given) {
    await getAndPut(given);
    const dispatch = (): never => assert.fail("The dispatcher was used");
    Reflect.set(globalThis, Symbol.for("undici.globalDispatcher.1"), { dispatch });
    await compareOver("http", given, 10);
    assert.equal((await getAndPut(given)).direct, 2);
  },

  async "wrapper-before-import"(given) {
    const own = fetch;
    Object.assign(globalThis, { fetch: withUser(own) });
    await assertIntercepted(given, /x-user: ada/);
    globalThis.fetch = own;
    assert.equal((await getAndPut(given)).direct, 2);
  },

  async "wrapper-after-import"(given) {
    const own = fetch;
    assert.equal((await getAndPut(given)).direct, 2);
    for (const wrapper of [withUser(own), new Proxy(own, { get: Reflect.get }), own.bind(null)]) {
      Object.assign(globalThis, { fetch: wrapper });
      await assertIntercepted(given, /HTTP/);
    }
    globalThis.fetch = own;
    const stub = mock.method(globalThis, "fetch", async () => new Response("stubbed"));
    assert.equal(await readFromNowhere(given), "stubbed");
    stub.mock.restore();
    assert.equal((await getAndPut(given)).direct, 2);

    Reflect.set(globalThis, Symbol.for("undici.globalOrigin.1"), new URL("http://127.0.0.1"));
    const { requests, direct } = await getAndPut(given);
    assert.match(requests[1] ?? "", /^origin: /m);
    assert.equal(direct, 0);
  },

  async msw(given) {
    const { http } = load(given.library);
    const { setupServer } = load(`${given.library}/node`);
    await getAndPut(given);
    const bodies: string[] = [];
    const server = setupServer(
      http.get("*/v1/kv/default/k", () => new Response("mocked")),
      http.put("*/v1/kv/default/k", async ({ request }: { request: Request }) => {
        bodies.push(await request.text());
        return new Response(null, { status: 204 });
      }),
    );
    await server.listen();
    assert.equal(await readFromNowhere(given), "mocked");
    const { createClient } = await loadClient();
    await createClient({ endpoints: `http://127.0.0.1:${given.closedPort}` }).put("k", "value");
    assert.deepEqual(bodies, ["value"]);
    await server.close();
    assert.equal((await getAndPut(given)).direct, 2);
  },
};

type Undici = ReturnType<typeof load>;
type Dispatch = (options: { headers: object }, handler: object) => boolean;

async function assertInterceptorsWork(given: Given, undici: Undici): Promise<void> {
  const addUser =
    (dispatch: Dispatch): Dispatch =>
    (options, handler) =>
      dispatch({ ...options, headers: { ...options.headers, "x-user": "ada" } }, handler);
  const patched = new undici.Agent();
  patched.dispatch = addUser(patched.dispatch.bind(patched));
  const subclassed = new (class Agent extends undici.Agent {
    dispatch(options: { headers: object }, handler: object): boolean {
      return addUser((...all) => super.dispatch(...all))(options, handler);
    }
  })();
  const factory = (origin: string): object => new undici.Pool(origin).compose(addUser);
  const composed = new undici.Agent().compose(addUser);
  for (const dispatcher of [composed, patched, subclassed, new undici.Agent({ factory })]) {
    undici.setGlobalDispatcher(dispatcher);
    await assertIntercepted(given, /x-user: ada/);
  }
}

async function assertMockAgentWorks(given: Given, undici: Undici): Promise<void> {
  const agent = new undici.MockAgent();
  agent.disableNetConnect();
  const pool = agent.get(`http://127.0.0.1:${given.closedPort}`);
  pool.intercept({ path: "/v1/kv/default/k" }).reply(200, "mocked");
  undici.setGlobalDispatcher(agent);
  assert.equal(await readFromNowhere(given), "mocked");
}

function withUser(own: typeof fetch) {
  return function fetch(url: string, init: RequestInit): Promise<Response> {
    const headers = new Headers(init.headers);
    headers.set("x-user", "ada");
    return own(url, { ...init, headers });
  };
}

/** Both requests went through `fetch` and match, and the client knows that it must not batch unasked. */
async function assertIntercepted(given: Given, pattern: RegExp): Promise<void> {
  const { requests, direct } = await getAndPut(given);
  const { isRuntimeFetch } = await import("../../../src/client/transport/runtime-fetch.ts");
  const matching = requests.filter((request) => pattern.test(request)).length;
  assert.deepEqual([matching, direct, isRuntimeFetch()], [2, 0, false]);
}

async function assertProxied(given: Given, connections: () => number): Promise<void> {
  const before = connections();
  assert.equal((await getAndPut(given)).direct, 2);
  assert(connections() > before, "The proxy was bypassed");
}

async function compareOver(
  protocol: "http" | "https" | "h2",
  given: Given,
  seeds: number,
  certificate = "trusted",
): Promise<void> {
  const { compare } = await loadCompare();
  const network = { protocol, tls: identityOf(given, certificate), closedPort: given.closedPort };
  await compare(network, nextSeed, seeds);
  nextSeed += seeds;
}

let nextSeed = 1;

function identityOf({ folder }: Given, name: string): Identity {
  const read = (ending: string): string => readFileSync(join(folder, name + ending), "utf8");
  return { cert: read(".pem"), key: read(".key") };
}

async function getAndPut(
  given: Given,
  protocol: "http" | "https" = "http",
  certificate = "trusted",
) {
  const [{ createClient }, { endpointOf, sentDirectly }] = await Promise.all([
    loadClient(),
    loadCompare(),
  ]);
  const requests: string[] = [];
  const replyTo = (request: string): Reply => {
    requests.push(request);
    const [status, text] = request.startsWith("GET") ? [200, "stored"] : [204, ""];
    return { status, headers: [["Date", LONG_AGO]], body: Buffer.from(text), framing: "length" };
  };
  const server = await serve(protocol, identityOf(given, certificate), {
    replyTo,
    onHang: () => 0,
  });
  const endpoints = endpointOf(protocol, server.port);
  try {
    const client = createClient({ endpoints, retries: 0 });
    const text = await client.getText("k");
    await client.put("k", "stored");
    const direct = sentDirectly.filter((url) => url.includes(`${endpoints}/`)).length;
    return { text, requests, direct };
  } finally {
    server.close();
  }
}

async function readOverTls(given: Given, certificate: string): Promise<string | undefined> {
  const { text, direct } = await getAndPut(given, "https", certificate);
  assert.equal(direct, 2);
  return text;
}

/** Only a mock can answer. */
async function readFromNowhere({ closedPort }: Given): Promise<string | undefined> {
  const { createClient } = await loadClient();
  return await createClient({ endpoints: `http://127.0.0.1:${closedPort}`, retries: 0 }).getText(
    "k",
  );
}
