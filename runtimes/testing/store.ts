/** Puts a test store together from its node, its clock and its network. */
import { createClient, type GyreClient } from "../../src/client/client.ts";
import { cannotUse, wrongType } from "../../src/client/contract/checks.ts";
import { disposable } from "../../src/client/contract/disposal.ts";
import { withInheritedData } from "../../src/client/encoding/inherited.ts";
import { localRequest } from "../embedded/local-request.ts";
import type { ClientFetch, Listener } from "../http-server/listener.ts";
import { problemResponse } from "../http-server/refusals.ts";
import { checkAdvance, checkOptions, checkRetryAfter, startTimeOf } from "./checks.ts";
import { ClientTime } from "./client-time.ts";
import { putConcurrentValues } from "./concurrent-values.ts";
import { KeepAlive } from "./keep-alive.ts";
import { listenOnLoopback } from "./loopback-listener.ts";
import { type MemoryNode, STORE_URL, startMemoryNode } from "./memory-node.ts";
import { Network } from "./network.ts";
import { TestClock } from "./test-clock.ts";
import type { TestStore, TestStoreOptions } from "./types.ts";

/** Longer than a call's default timeout, so that the call fails at once and the test does not wait for retries. */
const RETRY_AFTER_SECONDS = 60;
/** Unlike a 503, it ends retries, watches and mirrors: this store will not come back. */
const CLOSED = {
  status: 410,
  code: "node_closed",
  title: "The test store is closed",
  detail: "The test store is closed. Await every call of a test before the store closes",
};

type ConcurrentPut = Parameters<TestStore["putConcurrently"]>;

export class Store {
  readonly #options: TestStoreOptions;
  readonly #clock: TestClock;
  /** Not stored in the node, so that it outlasts a reset. */
  readonly #adminToken = `gyre_test_${crypto.randomUUID()}`;
  readonly #alive = new KeepAlive();
  readonly #time: ClientTime;
  readonly #network: Network;
  /** In the order of their beginning. The newest counts. */
  readonly #rateLimits = new Set<{ readonly seconds: number; readonly end: () => void }>();
  #ownWrites = 0;
  #node: MemoryNode | null = null;
  /** Resolves when the last change of the node has ended. Requests wait for it, so they never see half of a reset. */
  #changed: Promise<unknown> = Promise.resolve();
  #listener: Promise<Listener> | null = null;
  #closing: Promise<void> | null = null;

  constructor(options: TestStoreOptions) {
    this.#options = options;
    this.#clock = new TestClock(startTimeOf(options.now));
    this.#time = new ClientTime(this.#clock, this.#alive);
    this.#network = new Network(this.#serve, this.#alive, () => this.#clock.wallMs());
  }

  /** Its methods need no `this`, so that a test can pass them on, as in `afterAll(store.close)`. */
  toPublic(): TestStore {
    const fetch = this.#withClock(async (input, init) =>
      this.#network.send(localRequest(input, init)),
    );
    const defaults = this.#options.requireTokens ? { token: this.#adminToken } : {};
    const store: Omit<TestStore, symbol> = {
      url: STORE_URL,
      adminToken: this.#adminToken,
      fetch,
      client: (options = {}) => clientOf(fetch, options, defaults),
      listen: () =>
        this.#run("listen", async () => {
          this.#listener ??= listenOnLoopback(this.#network);
          return (await this.#listener).url;
        }),
      now: () => this.#clock.wallMs(),
      advance: (ms) =>
        this.#run("advance", async () => {
          checkAdvance(ms, this.#clock.wallMs());
          await this.#changed;
          await this.#clock.advance(ms);
        }),
      reset: () => this.reset(),
      close: () => this.close(),
      outage: () => {
        this.#checkOpen("outage");
        return this.#network.outage();
      },
      loseNextResponse: () => {
        this.#checkOpen("loseNextResponse");
        this.#network.loseNextResponse();
      },
      rateLimit: (options = {}) => this.#rateLimit(options),
      putConcurrently: (key, values, options) =>
        this.#run("putConcurrently", () => this.#putConcurrently(key, values, options)),
    };
    return disposable(store, store.close);
  }

  /** Replaces the node, because no deletion would also clear its tombstones, receipts and caches. */
  reset(): Promise<void> {
    return this.#run("reset", () => {
      this.#network.endFaults();
      for (const { end } of this.#rateLimits) end();
      return this.#change(async () => {
        await this.#stopNode();
        this.#node = await startMemoryNode({
          clock: this.#clock,
          log: this.#options.log,
          defaultPolicy: this.#options.namespaces?.["default"]?.policy,
          rateLimitedSeconds: () => this.#rateLimitedSeconds(),
        });
        await createNamespaces(this.#directClient(this.#node.fetch), this.#options);
        // Last, because the requests that the old node has broken off count against it until then.
        this.#time.reset();
      });
    });
  }

  close(): Promise<void> {
    this.#closing ??= this.#alive.during(async () => {
      this.#network.endFaults();
      await this.#change(() => this.#stopNode());
      const listener = await this.#listener?.catch(() => null);
      await listener?.close();
      this.#time.end();
      // Lets watches and retries end, so that Deno finds no pending operation after the test.
      await this.#clock.settle();
      this.#clock.end();
      this.#alive.end();
    });
    return this.#closing;
  }

  readonly #serve: ClientFetch = async (request, info) => {
    await this.#changed;
    if (this.#node === null) return problemResponse(CLOSED);
    const isAdmin = request.headers.get("authorization") === `Bearer ${this.#adminToken}`;
    const isHost = info.isHost === true || isAdmin || !this.#options.requireTokens;
    return this.#node.fetch(request, { ...info, isHost });
  };

  #rateLimit(options: NonNullable<Parameters<TestStore["rateLimit"]>[0]>): () => void {
    this.#checkOpen("rateLimit");
    checkOptions("rateLimit", options, ["retryAfterSeconds"]);
    const { retryAfterSeconds: seconds = RETRY_AFTER_SECONDS } = options;
    checkRetryAfter(seconds);
    const endActivity = this.#alive.begin("fault");
    const end = (): void => {
      this.#rateLimits.delete(limit);
      endActivity();
    };
    const limit = { seconds, end };
    this.#rateLimits.add(limit);
    return end;
  }

  /** It stands for writers elsewhere, so no fault applies to it. */
  async #putConcurrently(...[key, values, options = {}]: ConcurrentPut): Promise<void> {
    this.#ownWrites++;
    try {
      await putConcurrentValues(this.#directClient(this.#serve), key, values, options);
    } finally {
      this.#ownWrites--;
    }
  }

  #rateLimitedSeconds(): number | null {
    return this.#ownWrites > 0 ? null : ([...this.#rateLimits].at(-1)?.seconds ?? null);
  }

  async #stopNode(): Promise<void> {
    const node = this.#node;
    this.#node = null;
    this.#network.breakWatches();
    await node?.stop();
  }

  #change(change: () => Promise<void>): Promise<void> {
    const changed = this.#changed.then(change);
    // Its caller gets the error.
    this.#changed = changed.catch(() => undefined);
    return changed;
  }

  /** The store's own client, which outages and lost responses do not affect. */
  #directClient(node: ClientFetch): GyreClient {
    const fetch = this.#withClock(async (input, init) =>
      node(localRequest(input, init), { isHost: true }),
    );
    return clientOf(fetch, {});
  }

  #withClock(fetch: TestStore["fetch"]): TestStore["fetch"] {
    return Object.assign(fetch, { gyreWorld: { ...this.#time.world, sendsOnce: true } });
  }

  async #run<T>(method: string, work: () => Promise<T>): Promise<T> {
    this.#checkOpen(method);
    return await this.#alive.during(work);
  }

  #checkOpen(method: string): void {
    if (this.#closing !== null) throw new Error(`Cannot call ${method}: the test store is closed`);
  }
}

function clientOf(fetch: TestStore["fetch"], options: object, defaults: object = {}): GyreClient {
  if (typeof options !== "object" || options === null)
    throw wrongType("options", options, 'an object such as { namespace: "site" }');
  for (const name of ["endpoints", "fetch"]) {
    if (Reflect.get(options, name) !== undefined)
      throw cannotUse(`the option ${name} with a test store's client: use createClient for that`);
  }
  // A call within the process needs no connection.
  const connections = Number.POSITIVE_INFINITY;
  const given = { connections, ...defaults, ...withInheritedData(options) };
  return createClient({ ...given, endpoints: STORE_URL, fetch });
}

async function createNamespaces(
  client: GyreClient,
  { namespaces = {} }: TestStoreOptions,
): Promise<void> {
  for (const [name, settings] of Object.entries(namespaces)) {
    try {
      // A PUT also applies the settings to `default`, which `createNamespace` would refuse.
      await client.send({
        method: "PUT",
        target: `/v1/namespaces/${encodeURIComponent(name)}`,
        headers: { "content-type": "application/json" },
        body: JSON.stringify(settings),
        repeatable: false,
        accept: [200, 201],
      });
    } catch (cause) {
      const message = `Cannot create the namespace ${JSON.stringify(name)} of a test store: ${(cause as Error).message}`;
      throw new Error(message, { cause });
    }
  }
}
