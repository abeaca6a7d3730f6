/** Lists, counts and deletes of a prefix. */
import { strict as assert } from "node:assert";
import { expectLength, namesOf, padded, short } from "../calls.ts";
import { etcdFilled, filled, QUEUED, queueOf, write } from "../data.ts";
import type { Row } from "../row.ts";

function listRow(length: number, count: number, variant?: "reverse" | "values"): Row {
  const options = { prefix: "k:", maxKeys: length, ...(variant && { [variant]: true }) };
  const row: Row = {
    name: `list-${short(length)}${variant === undefined ? "" : `-${variant}`}-of-${short(count)}`,
    warmUps: length > 10 ? 50 : 300,
    async gyre(gyre) {
      const client = await filled(gyre, count);
      return { call: () => expectLength(client.list(options), length) };
    },
  };
  if (variant === "reverse") return row;
  return {
    ...row,
    async etcd(etcd) {
      const prefix = await etcdFilled(etcd, count);
      // With an end, because etcd 3.4 visits every key of the range whatever the limit.
      const bounds = { start: prefix + padded(0), end: prefix + padded(length) };
      const list = (): Promise<string[]> => {
        const range = etcd.api.getAll().inRange(bounds).limit(length);
        return variant === "values" ? range.strings().then(Object.keys) : range.keys();
      };
      return { call: () => expectLength(list(), length) };
    },
  };
}

function queueRow(count: number, how: "deleted" | "expired"): Row {
  const row: Row = {
    name: `queue-${short(count)}-${how}`,
    async gyre(gyre) {
      const client = await queueOf(gyre, count, how);
      return { call: () => expectLength(client.list({ prefix: "job:", maxKeys: QUEUED }), QUEUED) };
    },
  };
  if (how === "expired") return row;
  return {
    ...row,
    async etcd(etcd) {
      const prefix = `q${count}/`;
      await etcd.write(namesOf(prefix, count));
      await etcd.api.delete().prefix(prefix).exec();
      await etcd.write(namesOf(`${prefix}z`, QUEUED));
      return {
        call: () => expectLength(etcd.api.getAll().prefix(prefix).limit(QUEUED).keys(), QUEUED),
      };
    },
  };
}

function countRow(count: number): Row {
  return {
    name: `count-${short(count)}/key`,
    keys: count,
    async gyre(gyre) {
      const client = await filled(gyre, count);
      return { call: async () => assert.equal(await client.count({ prefix: "k:" }), count) };
    },
    async etcd(etcd) {
      const prefix = await etcdFilled(etcd, count);
      return {
        call: async () => assert.equal(await etcd.api.getAll().prefix(prefix).count(), count),
      };
    },
  };
}

function deleteAllRow(count: number): Row {
  return {
    name: `deleteAll-${short(count)}/key`,
    keys: count,
    isMeasuredOnce: count > 100,
    gyre: ({ client }) => ({
      prepare: (serial) => write(client, namesOf(`all${serial}:`, count)),
      call: async (serial) =>
        assert.equal(await client.deleteAll({ prefix: `all${serial}:` }), count),
    }),
    etcd: (etcd) => ({
      prepare: (serial) => etcd.write(namesOf(`all${serial}:`, count)),
      call: (serial) => etcd.api.delete().prefix(`all${serial}:`).exec(),
    }),
  };
}

export const RANGE_ROWS: readonly Row[] = [
  ...[10, 1_000].flatMap((length) => [
    listRow(length, 1_000),
    listRow(length, 100_000),
    listRow(length, 100_000, "reverse"),
    listRow(length, 100_000, "values"),
  ]),
  ...[500, 5_000, 50_000].map((count) => queueRow(count, "deleted")),
  queueRow(50_000, "expired"),
  ...[1_000, 100_000].map(countRow),
  ...[100, 10_000].map(deleteAllRow),
];
