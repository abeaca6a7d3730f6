/** Each method that takes a signal, in situations that lead it through all of its requests and waits. */
import type { GyreClient } from "../../../src/client/client.ts";
import {
  acquireLock,
  getLockHolder,
  type LockClock,
  tryLock,
  withLock,
} from "../../../src/client/coordination/lock.ts";
import {
  createRateLimiter,
  type RateLimiter,
  type RateLimiterOptions,
} from "../../../src/client/coordination/rate-limit.ts";
import { refusal } from "../../support/client-net.ts";
import type { Sent } from "../../support/client-world.ts";

export interface Scene {
  readonly client: GyreClient;
  /** Its requests meet no fault, and do not count as steps. */
  readonly other: GyreClient;
  /** New for each run. */
  readonly key: string;
  readonly signal: AbortSignal;
  readonly clock: LockClock;
  readonly nowMs: () => number;
  /** Says that the signal no longer applies. */
  readonly detach: () => void;
}

export interface AbortCase {
  readonly prepare?: (scene: Scene) => Promise<unknown>;
  /** May respond in place of the node. `nth` counts the client's requests from 0. */
  readonly fault?: (
    request: Pick<Sent, "target">,
    nth: number,
    scene: Scene,
  ) => Promise<Response> | undefined;
  readonly call: (scene: Scene) => Promise<unknown>;
  /** The method of the requests that may follow the abort, to undo the call. */
  readonly undoesBy?: "DELETE";
}

const store = ({ other, key }: Scene) => other.put(key, "1", { ttl: 3_600 });
const keysOf = (key: string): string[] => Array.from({ length: 10 }, (_, i) => `${key}${i}`);
const storeMany = ({ other, key }: Scene) =>
  other.batch(keysOf(key).map((each) => ({ op: "put", key: each, value: "1" })));
const storeTwo = ({ other, key }: Scene) =>
  Promise.all([other.put(`${key}a`, "1"), other.put(`${key}b`, "1")]);
const hold = ({ other, key }: Scene) => other.put(key, "1", { ttl: 0.3 });

function problem(status: number, code: string, more: object = {}): Promise<Response> {
  const headers = { "content-type": "application/problem+json" };
  const body = { type: `/docs#${code}`, code, ...more };
  return Promise.resolve(new Response(JSON.stringify(body), { status, headers }));
}

const at =
  (wanted: number, respond: (scene: Scene) => Promise<Response>): NonNullable<AbortCase["fault"]> =>
  (_request, nth, scene) =>
    nth === wanted ? respond(scene) : undefined;
const paced = at(0, refusal(429, "rate_limited"));
const firstItems = (...results: object[]) => at(0, async () => Response.json({ results }));

async function drain(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items);
}

/** Loses the first attempt of an update or a transaction. */
function interfering({ other, key }: Scene): () => Promise<unknown> {
  let attempts = 0;
  return async () => attempts++ === 0 && (await other.put(key, "2"));
}

const SINGLE: Readonly<Record<string, AbortCase["call"]>> = {
  get: ({ client, key, signal }) => client.get(key, { signal }),
  getText: ({ client, key, signal }) => client.getText(key, { signal }),
  getJson: ({ client, key, signal }) => client.getJson(key, { signal }),
  getStream: ({ client, key, signal }) => client.getStream(key, { signal }),
  getTogether: ({ client, key, signal }) => client.getTogether([key], { signal }),
  put: ({ client, key, signal }) => client.put(key, "1", { signal }),
  putJson: ({ client, key, signal }) => client.putJson(key, 1, { signal }),
  "put of a stream": ({ client, key, signal }) =>
    client.put(key, new Blob(["1"]).stream(), { signal }),
  "put of a session": ({ client, key, signal }) => client.session().put(key, "1", { signal }),
  delete: ({ client, key, signal }) => client.delete(key, { signal }),
  add: ({ client, key, signal }) => client.add(key, 1, { signal }),
  touch: ({ client, key, signal }) => client.touch(key, { ttl: 60, signal }),
  take: ({ client, key, signal }) => client.take(key, { signal }),
  commit: ({ client, key, signal }) => client.transaction().put(key, "1").commit({ signal }),
  listPage: ({ client, key, signal }) => client.listPage({ prefix: key, signal }),
  send: ({ client, signal }) =>
    client.send({ method: "GET", target: "/v1", repeatable: true, accept: [200], signal }),
};

const COMPOSITE: Readonly<Record<string, AbortCase>> = {
  "put that is dated again": {
    fault: at(0, ({ nowMs }) => problem(409, "receipt_dropped", { horizonMs: nowMs() })),
    call: ({ client, key, signal }) => client.put(key, "1", { signal }),
  },
  "batch that is dated again": {
    fault: firstItems({ status: 409, error: { code: "receipt_dropped", horizonMs: 1 } }),
    call: ({ client, key, signal }) => client.batch([{ op: "put", key, value: "1" }], { signal }),
  },
  "commit at a node without transactions": {
    fault: at(0, refusal(404, "route_not_found")),
    call: ({ client, key, signal }) => client.transaction().put(key, "1").commit({ signal }),
  },
  getMany: { call: ({ client, key, signal }) => client.getMany(keysOf(key), { signal }) },
  "getMany with failed items": {
    fault: firstItems(...[1, 2].map(() => ({ status: 503, error: { code: "overloaded" } }))),
    call: ({ client, key, signal }) => client.getMany([key, `${key}b`], { signal }),
  },
  "getAndTouch in single requests": {
    prepare: store,
    fault: at(0, refusal(400, "bad_request")),
    call: ({ client, key, signal }) => client.getAndTouch(key, { ttl: 60, signal }),
  },
  list: {
    prepare: storeTwo,
    call: ({ client, key, signal }) => drain(client.list({ prefix: key, pageSize: 1, signal })),
  },
  "list of values": {
    prepare: storeTwo,
    call: ({ client, key, signal }) =>
      drain(client.list({ prefix: key, pageSize: 1, values: true, signal })),
  },
  count: { fault: paced, call: ({ client, key, signal }) => client.count({ prefix: key, signal }) },
  deleteAll: {
    prepare: storeMany,
    fault: at(2, () => problem(500, "internal", { indeterminate: true })),
    call: ({ client, key, signal }) => client.deleteAll({ prefix: key, signal }),
  },
  createNamespace: {
    fault: at(1, async () => Response.json({ name: "new", kind: "plain" }, { status: 201 })),
    call: ({ client, signal }) => client.createNamespace("new", { signal }),
  },
  "ensureNamespace that loses a race": {
    fault: at(0, refusal(404, "namespace_not_found")),
    call: ({ client, signal }) => client.ensureNamespace("app", { kind: "atomic", signal }),
  },
  update: {
    prepare: store,
    call: (scene) => {
      const { client, key, signal } = scene;
      const interfere = interfering(scene);
      return client.update(key, () => interfere().then(() => "3"), { signal });
    },
  },
  "updateJson that deletes": {
    prepare: store,
    call: ({ client, key, signal }) => client.updateJson(key, () => null, { signal }),
  },
  transact: {
    prepare: store,
    call: (scene) => {
      const { client, key, signal } = scene;
      const interfere = interfering(scene);
      return client.transact(
        [key],
        async ([{ value }], transaction) => {
          await interfere();
          transaction.put(key, "3", value?.expires ? { expires: value.expires } : {});
        },
        { signal },
      );
    },
  },
};

const LOCKS: Readonly<Record<string, AbortCase["call"]>> = {
  tryLock: ({ client, key, signal, clock }) =>
    tryLock(client, `${key}free`, { signal, clock, renew: false, owner: "me" }),
  acquireLock: ({ client, key, signal, clock }) =>
    acquireLock(client, key, { signal, clock, renew: false }),
  "acquireLock that times out": ({ client, key, signal, clock }) =>
    acquireLock(client, key, { signal, clock, waitMs: 0 }),
  withLock: ({ client, key, signal, clock, detach }) =>
    withLock(client, `${key}free`, detach, { signal, clock }),
  getLockHolder: ({ client, key, signal }) => getLockHolder(client, `${key}free`, { signal }),
};

function limiterCases(algorithm: RateLimiterOptions["algorithm"]): [string, AbortCase][] {
  const limiterOf = (client: GyreClient, { nowMs }: Scene): RateLimiter =>
    createRateLimiter(
      client,
      algorithm === "local"
        ? { algorithm, prefix: "limit:", limit: 3, namespace: "counters" }
        : { algorithm, prefix: "limit:", limit: 3, windowSeconds: 60, nowMs },
    );
  const prepare = (scene: Scene) => limiterOf(scene.other, scene).limit(scene.key, { cost: 2 });
  const limit = (scene: Scene) =>
    limiterOf(scene.client, scene).limit(scene.key, { cost: 2, signal: scene.signal });
  const others = (["limit", "peek", "refund", "reset"] as const).map((method) => {
    const call = (scene: Scene) =>
      limiterOf(scene.client, scene)[method](scene.key, { signal: scene.signal });
    return [`${method} of a ${algorithm} window`, { prepare, call }] as [string, AbortCase];
  });
  return [
    [`the first limit of a ${algorithm} window`, { call: limit }],
    [`a refused limit of a ${algorithm} window`, { prepare, call: limit }],
    ...others,
  ];
}

export const ABORT_CASES: readonly (readonly [string, AbortCase])[] = [
  ...Object.entries(SINGLE).map(([name, call]) => [name, { fault: paced, call }] as const),
  ...Object.entries(COMPOSITE),
  ...Object.entries(LOCKS).map(
    ([name, call]) => [name, { prepare: hold, call, undoesBy: "DELETE" }] as const,
  ),
  ...(["fixed", "sliding", "local"] as const).flatMap(limiterCases),
];
