/** The client's calls on single keys, and on batches of them. */
import { strict as assert } from "node:assert";
import { z } from "zod";
import type { GyreClient } from "../../../src/client/client.ts";
import { KEYS, keyOf, once, repeat, SMALL, short, textOf, VALUE } from "../calls.ts";
import { namespaceOf, write } from "../data.ts";
import type { Etcd } from "../etcd.ts";
import type { Gyre } from "../gyre.ts";
import type { Job, Row } from "../row.ts";

const USER = { name: "Ann", email: "ann@example.com", roles: ["owner", "billing"], visits: 7 };
const schema = z.object({
  name: z.string(),
  email: z.string(),
  roles: z.array(z.string()),
  visits: z.number(),
});
const ttl = 86_400;

const gets = (client: GyreClient, keys = KEYS): Job => ({
  call: async (serial) => assert(await client.getText(keyOf(serial % keys))),
});
const puts = (client: GyreClient, keys = KEYS): Job => ({
  call: (serial) => client.put(keyOf(serial % keys), textOf(serial)),
});
const etcdGets = ({ api }: Etcd): Job => ({
  call: async (serial) => assert(await api.get(keyOf(serial)).string()),
});
const etcdPuts = ({ api }: Etcd): Job => ({
  call: (serial) => api.put(keyOf(serial)).value(textOf(serial)).exec(),
});
const firstKeys = (count: number): string[] =>
  Array.from({ length: count }, (_, index) => keyOf(index));

const holderOfToken = once(async (gyre: Gyre) => {
  const grant = ["-n", "default", "--prefix", "key-", "--cluster-secret-file", gyre.secretFile];
  return gyre.connect({ token: (await gyre.command("token", "create", "web", ...grant)).trim() });
});

const SINGLE_ROWS: readonly Row[] = [
  {
    name: "get",
    ...SMALL,
    gyre: ({ client }) => gets(client),
    etcd: etcdGets,
    redis: (redis) => ({ call: async (serial) => assert(await redis.get(keyOf(serial))) }),
  },
  {
    name: "put",
    ...SMALL,
    gyre: ({ client }) => puts(client),
    etcd: etcdPuts,
    redis: (redis) => ({ call: (serial) => redis.set(keyOf(serial), textOf(serial)) }),
  },
  { name: "token-get", ...SMALL, gyre: async (gyre) => gets(await holderOfToken(gyre)) },
  { name: "token-put", ...SMALL, gyre: async (gyre) => puts(await holderOfToken(gyre)) },
  { name: "get-alone", gyre: ({ client }) => gets(client), etcd: etcdGets },
  { name: "put-alone", gyre: ({ client }) => puts(client), etcd: etcdPuts },
  // A session's calls run one at a time.
  ...[1, KEYS].flatMap((count) =>
    Object.entries({ get: gets, put: puts }).map(
      ([name, jobOf]): Row => ({
        name: `session-of-${short(count)}-${name}`,
        async gyre({ client }) {
          const session = client.session();
          await write(session, firstKeys(count));
          return jobOf(session, count);
        },
      }),
    ),
  ),
  {
    name: "delete",
    ...SMALL,
    gyre: ({ client }) => ({
      prepare: (serial) => client.put(`d${serial}`, VALUE),
      call: (serial) => client.delete(`d${serial}`),
    }),
    etcd: ({ api }) => ({
      prepare: (serial) => api.put(`d${serial}`).value(VALUE).exec(),
      call: (serial) => api.delete().key(`d${serial}`).exec(),
    }),
  },
  {
    name: "put-if-absent",
    ...SMALL,
    gyre: ({ client }) => ({
      call: (serial) => client.put(`c${serial}`, VALUE, { ifNoneMatch: "*" }),
    }),
    etcd: (etcd) => ({ call: (serial) => etcd.putIfAbsent(`c${serial}`) }),
  },
  ...[false, true].map(
    (ifUnchanged): Row => ({
      name: ifUnchanged ? "updateJson-ifUnchanged" : "updateJson",
      ...SMALL,
      gyre: ({ client }) => ({
        call: (serial) =>
          client.updateJson(`u${serial % KEYS}`, () => ({ serial, VALUE }), { ifUnchanged }),
      }),
    }),
  ),
];

/** A namespace with a user under `tenant:` and each usual key. */
const usersOf = once(async (gyre: Gyre, kind: "plain" | "atomic") => {
  const client = await namespaceOf(gyre, `users-${kind}`, kind);
  await repeat(KEYS, SMALL.callers, (index) =>
    client.putJson(`tenant:${keyOf(index)}`, USER, { ttl }),
  );
  return client;
});

function userRow(
  name: string,
  kind: "plain" | "atomic",
  call: (client: GyreClient, key: string, serial: number) => Promise<unknown>,
): Row {
  return {
    name,
    ...SMALL,
    async gyre(gyre) {
      const client = await usersOf(gyre, kind);
      return {
        call: async (serial) => assert(await call(client, `tenant:${keyOf(serial)}`, serial)),
      };
    },
  };
}

const USER_ROWS: readonly Row[] = [
  userRow("atomic-get", "atomic", (client, key) => client.get(key)),
  userRow("getAndTouch", "atomic", (client, key) => client.getAndTouch(key, { ttl })),
  userRow("getJson", "plain", (client, key) => client.getJson(key)),
  userRow("putJson", "plain", (client, key) => client.putJson(key, USER)),
  ...[
    userRow("getAndTouch-ifTtlBelow", "atomic", (client, key) =>
      client.getAndTouch(key, { ttl, ifTtlBelow: ttl / 2 }),
    ),
    userRow("getJson-schema", "plain", (client, key) => client.getJson(key, { schema })),
    userRow("putJson-schema", "plain", (client, key) => client.putJson(key, USER, { schema })),
    userRow("with-getJson", "plain", (client, _, serial) =>
      client.with({ prefix: "tenant:" }).getJson(keyOf(serial)),
    ),
    userRow("getOrSet-hit", "plain", (client, key) =>
      client.getOrSet(key, () => assert.fail(`${key} is missing`), { ttl }),
    ),
    userRow("getOrSet-miss", "plain", (client, _, serial) =>
      client.getOrSet(`missing:${serial}`, () => USER, { ttl }),
    ),
  ].map((row) => ({ ...row, since: "0.9.0" })),
];

function batchRows(count: number): Row[] {
  const keys = firstKeys(count);
  return [
    {
      name: `batch-put-${short(count)}/key`,
      keys: count,
      gyre: ({ client }) => ({
        async call(serial) {
          const results = await client.batch(
            keys.map((key) => ({ op: "put", key, text: textOf(serial) })),
          );
          assert(results.every(({ status }) => status < 300));
        },
      }),
      etcd: (etcd) => ({ call: () => etcd.write(keys) }),
      redis: (redis) => ({ call: () => redis.mset(keys.flatMap((key) => [key, VALUE])) }),
    },
    {
      name: `getMany-${short(count)}/key`,
      keys: count,
      gyre: ({ client }) => ({
        call: async () =>
          assert((await client.getMany(keys)).every(({ status }) => status === "found")),
      }),
      etcd: (etcd) => ({ call: () => etcd.read(keys) }),
      redis: (redis) => ({ call: () => redis.mget(keys) }),
    },
  ];
}

export const KEY_ROWS: readonly Row[] = [
  ...SINGLE_ROWS,
  ...USER_ROWS,
  ...batchRows(10),
  ...batchRows(KEYS),
];
