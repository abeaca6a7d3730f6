/** Siblings are merged without a limit, so a record may exceed the size of a peer message. */
import { expect, test } from "bun:test";
import { PeerError, type WireFields } from "../../../src/cluster/peers/wire/peer-channel.ts";
import { estimateWireBytes } from "../../../src/cluster/peers/wire/peer-codec.ts";
import { encodeHead, valuesIntact } from "../../../src/core/records/record-codec.ts";
import type { CausalRecord } from "../../../src/core/records/version.ts";
import { recoveryWorker } from "../../../src/replication/recovery/recovery.ts";
import { dotOf, siblingOf } from "../../support/arbitraries.ts";
import { createTestHasher } from "../../support/hasher.ts";
import { ReplicationCluster } from "../../support/replication-cluster.ts";

const hasher = await createTestHasher();
const VALUE_BYTES = 2 ** 20;
/** In place of PEER_BODY_BYTES_MAX. */
const MESSAGE_BYTES_MAX = 2 * VALUE_BYTES;
const OTHERS = Array.from({ length: 20 }, (_, i) => `k${i}`);

/** Three values of 1 MiB, which together do not fit in one message. */
function largeRecord(counter: number): CausalRecord {
  const dots = [1, 2, 3].map((actor) => dotOf(actor, 1, counter));
  const siblings = dots.map((dot) => {
    const value = new Uint8Array(VALUE_BYTES).fill(dot.actor.charCodeAt(0));
    return siblingOf(dot, { value, valueBytes: VALUE_BYTES, valueHash: hasher.hash64(value) });
  });
  return { context: dots, siblings };
}

/** Node 0 holds a large record and some others, node 1 nothing. */
function unequalPair(
  options: { readonly rebuilding?: readonly number[] } = {},
): ReplicationCluster {
  const cluster = new ReplicationCluster(["eu", "eu"], 2, options);
  for (const { replication } of cluster.nodes) {
    const { channel } = replication;
    const send = channel.send.bind(channel);
    const check = (fields: WireFields, code: string): WireFields => {
      if (estimateWireBytes(fields) <= MESSAGE_BYTES_MAX) return fields;
      throw new PeerError("refused", code, "more than a message holds");
    };
    const limited: typeof send = async (to, kind, fields, rest) =>
      check(await send(to, kind, check(fields, "too_large"), rest), "answer_too_large");
    Object.assign(channel, { send: limited });
  }
  const { store } = cluster.node(0);
  store.write(cluster.key("large"), largeRecord(1), null);
  for (const text of OTHERS) {
    const dot = dotOf(1, 1, 1);
    const value = new Uint8Array(1);
    const sibling = siblingOf(dot, { value, valueBytes: 1, valueHash: hasher.hash64(value) });
    store.write(cluster.key(text), { context: [dot], siblings: [sibling] }, null);
  }
  store.commit();
  for (const { trees } of cluster.nodes) while (trees.step(100));
  return cluster;
}

function recordAt(cluster: ReplicationCluster, at: number, text: string): CausalRecord | null {
  const stored = cluster.node(at).store.read(cluster.key(text));
  return stored.state === "record" ? stored.record : null;
}

/** Without the values themselves: comparing megabytes byte by byte takes a runner seconds. */
function shown(record: CausalRecord | null) {
  return record && { head: encodeHead(record), isWhole: valuesIntact(hasher, record) };
}

function round(cluster: ReplicationCluster, from: number, to: number) {
  const { replication, antiEntropy } = cluster.node(from);
  const layout = replication.membership.layout();
  if (layout === undefined) throw new Error("no layout");
  return cluster.settle(antiEntropy.roundWith(cluster.node(to).id, layout), 600_000);
}

test("anti-entropy pulls an oversized record value by value, along with all other records", async () => {
  const cluster = unequalPair();
  expect(await round(cluster, 1, 0)).toBe(OTHERS.length + 1);
  expect(shown(recordAt(cluster, 1, "large"))).toEqual(shown(largeRecord(1)));
  expect(await round(cluster, 1, 0)).toBe(0);
});

test("anti-entropy that cannot push a record continues with the others", async () => {
  const cluster = unequalPair();
  expect(await round(cluster, 0, 1)).toBe(OTHERS.length);
  for (const text of OTHERS) expect(recordAt(cluster, 1, text)).not.toBeNull();
});

/** Replaces the large record before the given message of those that read it: all, the head, three values, the head. */
function replaceAtRead(cluster: ReplicationCluster, number: number, record: CausalRecord): void {
  let reads = 0;
  cluster.drop = (_from, _to, kind) => {
    if (kind === "read" && ++reads === number) {
      const { store } = cluster.node(0);
      store.write(cluster.key("large"), record, null);
      store.commit();
    }
    return "deliver";
  };
}

test("a record that changes while its values are read is never put together from two states", async () => {
  const cluster = unequalPair();
  replaceAtRead(cluster, 4, largeRecord(2));
  expect(await round(cluster, 1, 0)).toBe(OTHERS.length);
  expect(recordAt(cluster, 1, "large")).toBeNull();
  await round(cluster, 1, 0);
  expect(shown(recordAt(cluster, 1, "large"))).toEqual(shown(largeRecord(2)));
});

test("a record whose values were read one by one is merged as it is after the last one", async () => {
  const cluster = unequalPair();
  const { context, siblings } = largeRecord(1);
  const resolved = { context, siblings: siblings.slice(1) };
  replaceAtRead(cluster, 6, resolved);
  await round(cluster, 1, 0);
  expect(shown(recordAt(cluster, 1, "large"))).toEqual(shown(resolved));
});

test("a rebuilding owner recovers an oversized record from a peer", async () => {
  const cluster = unequalPair({ rebuilding: [1] });
  const { replication } = cluster.node(1);
  const recovery = recoveryWorker(replication);
  for (let i = 0; i < 3; i++) await cluster.settle(recovery.step());
  expect(replication.rebuild.any).toBe(false);
  expect(shown(recordAt(cluster, 1, "large"))).toEqual(shown(largeRecord(1)));
});

/** Node 0 holds a value of 6 MB and another one, node 1 nothing. The link carries 1,000 bytes per ms. */
function farPair(options: { readonly rebuilding?: readonly number[] } = {}): ReplicationCluster {
  const cluster = new ReplicationCluster(["eu", "ap"], 2, options);
  for (const { replication } of cluster.nodes) {
    const { channel } = replication;
    const send = channel.send.bind(channel);
    const slow: typeof send = async (to, kind, fields, rest) => {
      const pass = (passing: WireFields): WireFields => {
        if (estimateWireBytes(passing) / 1_000 < rest.timeoutMs) return passing;
        throw new PeerError("timeout", "timeout", "still on its way");
      };
      return pass(await send(to, kind, pass(fields), rest));
    };
    Object.assign(channel, { send: slow });
  }
  const { store } = cluster.node(0);
  for (const [text, valueBytes] of [
    ["small", 1],
    ["large", 6_000_000],
  ] as const) {
    const dot = dotOf(1, 1, 1);
    const value = new Uint8Array(valueBytes);
    const sibling = siblingOf(dot, { value, valueBytes, valueHash: hasher.hash64(value) });
    store.write(cluster.key(text), { context: [dot], siblings: [sibling] }, null);
  }
  store.commit();
  for (const { trees } of cluster.nodes) while (trees.step(100));
  return cluster;
}

test("anti-entropy transfers a large value over a slow link, whichever side begins", async () => {
  for (const [from, to] of [
    [0, 1],
    [1, 0],
  ] as const) {
    const cluster = farPair();
    expect(await round(cluster, from, to)).toBe(2);
    expect(shown(recordAt(cluster, 1, "large"))).toEqual(shown(recordAt(cluster, 0, "large")));
  }
});

test("a rebuilding owner recovers a large value over a slow link", async () => {
  const cluster = farPair({ rebuilding: [1] });
  const { replication } = cluster.node(1);
  const recovery = recoveryWorker(replication);
  for (let i = 0; i < 3; i++) await cluster.settle(recovery.step());
  expect(replication.rebuild.any).toBe(false);
  expect(shown(recordAt(cluster, 1, "large"))).toEqual(shown(recordAt(cluster, 0, "large")));
});
