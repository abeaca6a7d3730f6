/** A use of every member of a client. The compiler and a test refuse a client that has one more. */
import type { GyreClient, WatchEvent, WatchOptions } from "../../../../src/client/client.ts";
import { getLockHolder, tryLock } from "../../../../src/client/coordination/lock.ts";
import { createRateLimiter } from "../../../../src/client/coordination/rate-limit.ts";

export interface Input {
  /** Never empty, and different from each other. */
  readonly keys: readonly [string, string];
  readonly text: string;
  readonly call: { readonly namespace?: string };
  readonly range: { readonly prefix?: string; readonly start?: string; readonly end?: string };
  readonly flag: boolean;
}

type Use = (client: GyreClient, input: Input) => unknown;

const ttl = 3_600;

/** These reach beyond the keys of a prefix. */
export const REFUSED = {
  send: (client, { keys }) =>
    client.send({
      method: "GET",
      target: `/v1/kv/default?key=${encodeURIComponent(keys[0])}`,
      repeatable: true,
      accept: [200, 404],
    }),
  createNamespace: (client) => client.createNamespace("new"),
  updateNamespace: (client) => client.updateNamespace("default", { strict: true }),
  createToken: (client) =>
    client.createToken({ name: "all", grants: [{ namespace: "default", allow: ["read"] }] }),
  revokeToken: (client) => client.revokeToken("0123456789abcdef"),
} satisfies Partial<Record<keyof GyreClient, Use>>;

type Confined = Exclude<keyof GyreClient, keyof typeof REFUSED | "prefix">;

/** These must do for a tenant what they do for a client that has the store to itself. */
export const CONFINED: Readonly<Record<Confined, Use>> = {
  namespace: (client) => client.namespace,
  timeoutMs: (client) => client.timeoutMs,
  ensureNamespace: async (client) => (await client.ensureNamespace("default")).kind,
  get: (client, { keys, call }) => client.get(keys[0], call),
  getText: (client, { keys, call }) => client.getText(keys[0], call),
  getJson: (client, { keys, call }) => client.getJson(keys[0], call),
  getMany: (client, { keys, call }) => client.getMany(keys, call),
  getStream: async (client, { keys, call }) =>
    await new Response((await client.getStream(keys[0], call))?.body).text(),
  put: (client, { keys, text, call, flag }) =>
    client.put(keys[0], text, { ...call, ...(flag && { ifNoneMatch: "*" }) }),
  putJson: (client, { keys, text, call }) => client.putJson(keys[0], text, call),
  delete: (client, { keys, call }) => client.delete(keys[0], call),
  add: (client, { keys, call }) => client.add(keys[0], 2, call),
  touch: (client, { keys, call, flag }) =>
    client.touch(keys[0], { ...call, ttl, ...(flag && { ifTtlBelow: 60 }) }),
  getAndTouch: (client, { keys, call, flag }) =>
    client.getAndTouch(keys[0], { ...call, ttl, ...(flag && { ifTtlBelow: 60 }) }),
  getOrSet: (client, { keys, text, call }) =>
    client.getOrSet(keys[0], () => text, { ...call, ttl }),
  take: (client, { keys, call }) => client.take(keys[0], call),
  list: (client, { range, call, flag }) =>
    Array.fromAsync(client.list({ ...call, ...range, reverse: flag, pageSize: 2 })),
  listPage: (client, { range, call, flag }) => client.listPage({ ...call, ...range, values: flag }),
  count: (client, { range, call }) => client.count({ ...call, ...range }),
  deleteAll: (client, { range, call, flag }) =>
    client.deleteAll({ ...call, ...range, all: flag, allowPartialPrefix: true }),
  watch: async (client, { keys, range: { prefix }, call }) => [
    await stateOf(client, { ...call, prefix }),
    await stateOf(client, { ...call, key: keys[0] }),
    await stateOf(client, { ...call, keys }),
  ],
  mirror: async (client, { keys, range, call, flag }) => {
    await using mirror = await client.mirror(flag ? keys : (range.prefix ?? ""), call);
    return [mirror.keys().sort(), mirror.getJson(keys[0])];
  },
  batch: async (client, { keys, text, call }) => {
    const results = await client.batch(
      [
        { op: "get", key: keys[0] },
        { op: "put", key: keys[1], text },
      ],
      call,
    );
    return [results, results[0]?.json()];
  },
  update: (client, { keys, text, call }) =>
    client.update(keys[0], ([old]) => `${old?.text()}${text}`, call),
  updateJson: (client, { keys, call }) => client.updateJson(keys[0], (old) => [old ?? 0], call),
  transaction: (client, { keys, text, call }) =>
    client.transaction().put(keys[0], text).check(keys[1], null).commit(call),
  getTogether: (client, { keys, call }) => client.getTogether(keys, call),
  transact: (client, { keys, call }) =>
    client.transact(keys, ([first], next) => next.put(keys[1], first.key).add(first.key), call),
  session: async (client, { keys, text, call }) => {
    const session = client.session();
    await session.put(keys[0], text, call);
    return await session.with({ prefix: "a:" }).listPage(call);
  },
  with: async (client, { keys, text, call }) => {
    const inner = client.with({ prefix: "a:" });
    await inner.put(keys[0], text, call);
    return await inner.session().listPage(call);
  },
};

/** What is built on a client. */
export const BUILT: Readonly<Record<string, Use>> = {
  lock: async (client, { keys, call }) => {
    await using lock = await tryLock(client, keys[0], { ...call, owner: "me" });
    return [lock !== undefined, (await getLockHolder(client, keys[0], call))?.owner];
  },
  // The second window of a key counts in a side key.
  limiter: async (client, { keys, call, flag }) => {
    const windowSeconds = flag ? ttl : 2 * ttl;
    const options = { ...call, algorithm: "fixed", limit: 3, prefix: "a:", windowSeconds } as const;
    return (await createRateLimiter(client, options).limit(keys[0])).remaining;
  },
};

async function stateOf(client: GyreClient, options: WatchOptions): Promise<WatchEvent[]> {
  const events = new Map<string, WatchEvent>();
  for await (const event of client.watch({ ...options, state: true, values: true })) {
    if (event.type === "sync") break;
    if (event.type === "put") events.set(event.key, event);
  }
  return [...events.keys()].sort().map((key) => events.get(key) as WatchEvent);
}
