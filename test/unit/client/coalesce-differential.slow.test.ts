/**
 * Makes the same seeded calls with and without coalescing, each against its own copy of the HTTP application, under the
 * same faults. Results, errors and executed writes must be identical, ETags and contexts included.
 */
import { expect, test } from "bun:test";
import process from "node:process";
import { createClient, type ReadOptions } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { parseNamespaceId } from "../../../src/core/base/ids.ts";
import type { Key } from "../../../src/core/base/key.ts";
import type { Failure } from "../../../src/replication/replica/requests.ts";
import { addToken } from "../../support/access-tokens.ts";
import {
  BAD_KEYS,
  type Call,
  Caller,
  KEYS,
  keyIdOf,
  type Pick,
  randomTick,
  seededPick,
} from "../../support/client-calls.ts";
import { FakeReplicatedStore } from "../../support/fake-replicated-store.ts";
import {
  createHttpWorld,
  type HttpWorld,
  layoutOf,
  settingsWith,
} from "../../support/http-world.ts";

const FIRST_SEED = Number(process.env["PROPERTY_SEED"] ?? 1);
const SEEDS = Number(process.env["COALESCE_SEEDS"] ?? 3);
const [NEAR, FAR] = ["http://127.0.0.1:1", "http://127.0.0.1:2"];
const NAMESPACES = ["default", "default", "default", "small", "small", "absent"];
const acks = { primary: 1, fallback: 0, of: 3 };

const FAILURES: readonly Failure[] = [
  { status: "quorum-not-reached", acks, needed: 2, indeterminate: true },
  { status: "quorum-not-reached", acks, needed: 2, indeterminate: false },
  { status: "overloaded" },
  { status: "not-formed" },
  { status: "namespace-renewed" },
  { status: "disk-full" },
  { status: "too-many-siblings", siblings: 64 },
];
/** What the nearest endpoint does with every request of a tick. */
const OUTAGES = ["refuses", "loses responses", "502", "429", "hangs", "is slow"] as const;

interface Tick {
  readonly calls: readonly Call[];
  readonly numbers: "value" | "notation";
  readonly isRestricted?: boolean;
  readonly inSession?: boolean;
  /** Every operation on the key "a" fails like this. */
  readonly failure?: Failure;
  readonly outage?: (typeof OUTAGES)[number];
  /** For each call. */
  readonly impatience?: readonly ("times out" | "aborts" | "has aborted" | "waits")[];
}

function* ticksOf(pick: Pick): Generator<Tick> {
  const plain = (count: number, keys = [...KEYS, ...BAD_KEYS]): Tick => ({
    calls: randomTick(pick, count, NAMESPACES, keys),
    numbers: pick(["value", "notation"] as const),
  });
  for (let i = 0; i < 4; i++) yield plain(60);
  yield { ...plain(40), isRestricted: true };
  yield { ...plain(15), inSession: true };
  for (const failure of FAILURES) {
    // Few enough calls fail that the retry budget, for which they race, suffices.
    yield { ...plain(12, KEYS.slice(0, 3)), failure };
  }
  for (const outage of OUTAGES) {
    // One request for each key: where a later one goes would depend on the order in which the others fail.
    const tick = plain(25);
    const single = tick.calls.filter(({ isUpdate }) => !isUpdate);
    const calls = [...new Map(single.map((call) => [keyIdOf(call), call])).values()];
    const choices = ["times out", "aborts", "has aborted", "waits", "waits", "waits"] as const;
    yield { ...tick, calls, outage, impatience: calls.map(() => pick(choices)) };
  }
}

/** One server with two addresses, and a client's view of it, in virtual time. */
class Side {
  readonly #world: HttpWorld;
  readonly #coalesces: boolean;
  readonly #caller = new Caller("", ["requestId"]);
  readonly #tokens: { readonly all: string; readonly restricted: string };
  /** A store for each key, so that its dots do not depend on the order of other keys' writes. */
  readonly #stores = new Map<string, FakeReplicatedStore>();
  #timers: { readonly atMs: number; readonly act: () => void }[] = [];
  #nowMs = 0;
  #serving = 0;
  #tick: Tick | undefined;
  operationsInBatches = 0;

  constructor(world: HttpWorld, coalesces: boolean) {
    this.#world = world;
    this.#coalesces = coalesces;
    const names = ["default", "small"];
    world.layout = layoutOf(
      names.map((name, i) => ({ id: parseNamespaceId(i + 1), name, policy: "default" })),
    );
    const small = { valueBytesMax: 6, defaultTtlSeconds: 90, conflict: "siblings" } as const;
    world.settings.set(2, settingsWith(small));
    this.#tokens = {
      all: addToken(world.access, [{ namespace: "*", prefix: "", allow: ["read", "write"] }]),
      restricted: addToken(world.access, [
        { namespace: "default", prefix: "a", allow: ["read", "write"] },
        { namespace: "default", prefix: "b", allow: ["read"] },
      ]),
    };
    const failureOf = ({ id }: Key) => (id === world.key("a").id ? this.#tick?.failure : undefined);
    world.store.get = async (request) =>
      failureOf(request.key) ?? (await this.#storeOf(request.key).get(request));
    world.store.put = async (request) => {
      const failure = failureOf(request.key);
      if (failure && !("indeterminate" in failure && failure.indeterminate)) return failure;
      const outcome = await this.#storeOf(request.key).put(request);
      return failure ?? outcome;
    };
  }

  #storeOf({ id }: Key): FakeReplicatedStore {
    const { hasher, clock } = this.#world.env;
    const store = this.#stores.get(id) ?? new FakeReplicatedStore(hasher, clock.wallMs);
    this.#stores.set(id, store);
    return store;
  }

  /** The writes that reached each key, in order, without the idempotency keys that the client draws. */
  writes(): unknown {
    const written = [...this.#stores].filter(([, { puts }]) => puts.length > 0);
    return Object.fromEntries(
      written.map(([id, { puts }]) => [
        id,
        puts.map(({ content, timeoutMs, ...rest }) => ({
          ...rest,
          ...content,
          idempotencyKey: content.idempotencyKey !== "",
          value: content.value instanceof Uint8Array && content.value.length,
        })),
      ]),
    );
  }

  async run(tick: Tick): Promise<readonly string[]> {
    this.#tick = tick;
    this.#world.advance(20_000);
    const client = createClient({
      endpoints: tick.outage ? [NEAR, FAR] : NEAR,
      numbers: tick.numbers,
      retries: 1,
      token: tick.isRestricted ? this.#tokens.restricted : this.#tokens.all,
      coalesce: this.#coalesces && coalesce,
      world: {
        fetch: (url, init) => this.#fetch(url, init),
        sendsOnce: true,
        nowMs: () => this.#nowMs,
        sleep: () => Promise.resolve(),
        timeout: (delayMs) => this.#abortAfter(delayMs, "TimeoutError"),
      },
    });
    const optionsOf = (index: number): ReadOptions => {
      const impatience = tick.impatience?.[index];
      if (impatience === "times out") return { timeoutMs: 100 };
      if (impatience === "aborts") return { signal: this.#abortAfter(200, "AbortError") };
      return impatience === "has aborted" ? { signal: AbortSignal.abort("too late") } : {};
    };
    const caller = tick.inSession ? client.session() : client;
    const awaits = !this.#coalesces && !tick.inSession;
    const lines = await this.#finish(this.#caller.tick(caller, tick.calls, awaits, optionsOf));
    return lines.map((line) => line.replaceAll(/gyre_\w+/g, "a token"));
  }

  /** Fires the next timer whenever nothing else can run. */
  async #finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    const done = work.finally(() => {
      isDone = true;
    });
    for (let idle = 0; !isDone; idle = this.#serving > 0 ? 0 : idle + 1) {
      await new Promise((resolve) => setImmediate(resolve));
      if (idle < 5 || !this.#tick?.outage) continue;
      const timer = this.#timers.sort((a, b) => a.atMs - b.atMs).shift();
      this.#nowMs = timer?.atMs ?? this.#nowMs;
      timer?.act();
      idle = 0;
    }
    this.#timers = [];
    return await done;
  }

  #abortAfter(delayMs: number, name: string): AbortSignal {
    const controller = new AbortController();
    const act = () => controller.abort(Object.assign(new Error("Time is up"), { name }));
    this.#timers.push({ atMs: this.#nowMs + delayMs, act });
    return controller.signal;
  }

  async #fetch(url: string, init: RequestInit): Promise<Response> {
    const outage = url.startsWith(NEAR) ? this.#tick?.outage : undefined;
    // A call that has not left when the first failure arrives goes to the other address, so the tick must end first.
    if (outage) await new Promise<void>((act) => this.#timers.push({ atMs: this.#nowMs + 1, act }));
    if (outage === "refuses") throw Object.assign(new Error("Refused"), { syscall: "connect" });
    if (outage === "502" || outage === "429")
      return new Response("A proxy", { status: Number(outage), headers: { "retry-after": "2" } });
    const response = outage === "hangs" ? undefined : await this.#serve(url, init);
    if (outage === "loses responses") throw new Error("Reset");
    if (outage === undefined) return response as Response;
    return await new Promise((resolve, reject) => {
      init.signal?.addEventListener("abort", () => reject(init.signal?.reason));
      if (response) this.#timers.push({ atMs: this.#nowMs + 500, act: () => resolve(response) });
    });
  }

  async #serve(url: string, init: RequestInit): Promise<Response> {
    const count = typeof init.body === "string" ? JSON.parse(init.body).ops.length : 0;
    if (count > 1) this.operationsInBatches += count;
    this.#serving++;
    const response = await this.#world.app.fetch(new Request(url, init));
    const body = await response.arrayBuffer();
    this.#serving--;
    return new Response(body.byteLength === 0 ? null : body, response);
  }
}

test("the same calls have the same results, errors and effects with and without coalescing", async () => {
  let all = "";
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const plain = new Side(await createHttpWorld(), false);
    const coalescing = new Side(await createHttpWorld(), true);
    for (const tick of ticksOf(seededPick(seed))) {
      const { calls, impatience, ...faults } = tick;
      const lines = await plain.run(tick);
      expect({ seed, faults, lines: await coalescing.run(tick) }).toEqual({ seed, faults, lines });
      all += lines.join();
    }
    expect(coalescing.writes()).toEqual(plain.writes());
    expect(plain.operationsInBatches).toBe(0);
    expect(coalescing.operationsInBatches).toBeGreaterThan(50);
  }
  const outcomes = [
    ...["found", "missing", "siblings", "unchanged"].map((status) => `"status":"${status}"`),
    ...[400, 403, 404, 412, 413, 414, 422, 503].map((status) => `"status":${status}`),
    ...['"indeterminate":true', '"maybeSent":true', '"retryAfterSeconds":1', "AbortError"],
    ...["no answer in time", "GyreHeaderError", "106242075399214372653"],
  ];
  expect(outcomes.filter((outcome) => !all.includes(outcome))).toEqual([]);
});
