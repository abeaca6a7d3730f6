/** What becomes of a large value whose node fails, or no longer has it. */

import { expect, test } from "bun:test";
import { PeerError } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { hexToBytes } from "../../../../src/core/base/bytes.ts";
import { PIECE_BYTES } from "../../../../src/core/base/limits.ts";
import type { Sibling } from "../../../../src/core/records/version.ts";
import { OpenFilesError } from "../../../../src/env/files.ts";
import { ValueLostError, type ValueReader } from "../../../../src/replication/replica/requests.ts";
import { mergeShown, ownCopy } from "../../../../src/replication/values/merge-shown.ts";
import { withOwnValues } from "../../../../src/replication/values/own-values.ts";
import { done, found } from "../../../support/hint-cluster.ts";
import { LargeCluster, largeBytes } from "../../../support/large-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const VALUE = largeBytes(1);
const ALL = { consistency: { level: "all" } } as const;

/** A value at all owners, and a reader of it at a node that is none. */
async function opened(): Promise<{
  readonly world: LargeCluster;
  readonly owners: readonly FakeNode[];
  readonly reader: ValueReader;
}> {
  const world = new LargeCluster();
  const { owners, others } = world.positions("k");
  done(await world.putLarge(owners[0] as FakeNode, "k", VALUE, ALL));
  const gateway = others[0] as FakeNode;
  const [chosen] = found(await world.getAt(gateway, "k")).chosen;
  return { world, owners, reader: world.open(gateway, "k", chosen as Sibling) };
}

test("a reader switches to another owner when its source is gone half-way", async () => {
  const { world, reader } = await opened();
  const first = await world.settle(reader.read(0, PIECE_BYTES));
  let from: string | undefined;
  world.also = (_from, to, kind) => {
    if (kind !== "piece") return "deliver";
    from ??= to;
    return to === from ? "refuse" : "deliver";
  };
  const rest = await world.settle(reader.read(PIECE_BYTES, VALUE.length));
  expect(from).toBeDefined();
  expect(Buffer.compare(Buffer.concat([first, rest]), VALUE)).toBe(0);
});

test("a reader switches to another owner while its source is silent", async () => {
  const { world, reader } = await opened();
  let from: string | undefined;
  world.also = (_from, to, kind) => {
    if (kind !== "piece") return "deliver";
    from ??= to;
    return to === from ? "silence" : "deliver";
  };
  const beganMs = world.clock.monotonicMs();
  const piece = await world.settle(reader.read(0, PIECE_BYTES));
  expect(Buffer.compare(piece, VALUE.subarray(0, PIECE_BYTES))).toBe(0);
  expect(world.clock.monotonicMs() - beganMs).toBeLessThan(5_000);
});

test("an owner whose own file is damaged reads the value from another one", async () => {
  const world = new LargeCluster();
  const [owner] = world.positions("k").owners as [FakeNode];
  done(await world.putLarge(owner, "k", VALUE, ALL));
  const [chosen] = found(await world.getAt(owner, "k")).chosen;
  const reader = world.open(owner, "k", chosen as Sibling);
  owner.store.values.files.clear();
  owner.store.rows.clear();
  const bytes = await world.settle(reader.read(0, VALUE.length));
  expect(Buffer.compare(bytes, VALUE)).toBe(0);
});

function runOutOfFiles({ store: { values } }: FakeNode): void {
  const fail = () => Promise.reject(new OpenFilesError("No file descriptor is left"));
  values.read = fail;
  const begin = values.begin.bind(values);
  values.begin = () => ({ ...begin(), write: fail, end: fail });
}

test("an owner without file descriptors reads the value from another one", async () => {
  const world = new LargeCluster();
  const [first, second] = world.positions("k").owners as [FakeNode, FakeNode];
  done(await world.putLarge(first, "k", VALUE, ALL));
  for (const owner of [first, second]) runOutOfFiles(owner);
  expect(Buffer.compare(await world.readLarge(first, "k"), VALUE)).toBe(0);
});

test("a forwarded put passes over an owner without file descriptors", async () => {
  for (const index of [0, 1, 2]) {
    const world = new LargeCluster();
    const { owners, others } = world.positions("k");
    runOutOfFiles(owners[index] as FakeNode);
    done(await world.putLarge(others[0] as FakeNode, "k", VALUE));
  }
});

test("a reader that finds the value nowhere fails at its deadline", async () => {
  const { world, owners, reader } = await opened();
  for (const { store } of owners) store.values.files.clear();
  expect(await world.failure(reader.read(0, PIECE_BYTES))).toBeInstanceOf(ValueLostError);
  reader.close();
});

test("a value that is replaced while a client reads it is read to its end", async () => {
  const { world, owners, reader } = await opened();
  const pieces: Uint8Array[] = [];
  for (let at = 0; at < VALUE.length; at += PIECE_BYTES) {
    pieces.push(await world.settle(reader.read(at, PIECE_BYTES)));
    if (at === 0) done(await world.putLarge(owners[1] as FakeNode, "k", largeBytes(2), ALL));
    // Slower and slower.
    await world.clock.run(world.clock.monotonicMs() + 15_000 + at / 50);
  }
  expect(Buffer.compare(Buffer.concat(pieces), VALUE)).toBe(0);
});

test("a value that is replaced before its first piece is read is read all the same", async () => {
  for (const reads of ["an owner", "a node that is none"]) {
    const world = new LargeCluster();
    const { owners, others } = world.positions("k");
    done(await world.putLarge(owners[0] as FakeNode, "k", VALUE, ALL));
    const node = (reads === "an owner" ? owners[0] : others[0]) as FakeNode;
    const [chosen] = found(await world.getAt(node, "k")).chosen;
    done(await world.putLarge(owners[1] as FakeNode, "k", largeBytes(2), ALL));
    const reader = world.open(node, "k", chosen as Sibling);
    const bytes = await world.settle(reader.read(0, VALUE.length));
    expect(Buffer.compare(bytes, VALUE)).toBe(0);
    reader.close();
  }
});

test("a put whose value is replaced while others fetch it is acknowledged all the same", async () => {
  const world = new LargeCluster();
  const [coordinator] = world.positions("k").owners as [FakeNode];
  let second: Promise<unknown> | null = null;
  world.also = (_from, _to, kind) => {
    if (kind === "piece") second ??= world.beginPut(coordinator, "k", largeBytes(2));
    return "deliver";
  };
  const put = done(await world.putLarge(coordinator, "k", VALUE, ALL));
  expect(put.acks.primary).toBe(3);
  await world.settle(second);
});

test("a piece of a file that is gone is refused with a code of its own, and one beyond the limits is not read", async () => {
  const world = new LargeCluster();
  const [asker, node] = world.nodes as [FakeNode, FakeNode];
  const context = { from: asker.id, timeoutMs: 1_000, diesMs: Number.POSITIVE_INFINITY };
  const ask = async (...fields: readonly (Uint8Array | number)[]) =>
    node.handlers.piece?.(fields, context);
  const name = hexToBytes("ab".repeat(12));
  await expect(ask(name, 0, PIECE_BYTES, 0)).rejects.toMatchObject({
    outcome: "refused",
    code: "value_gone",
  });
  for (const wrong of [
    [name.subarray(1), 0, 1, 0],
    [name, 0, PIECE_BYTES + 1, 0],
    [name, -1, 1, 0],
    [name, 0, 1, 1e9],
  ]) {
    await expect(ask(...wrong)).rejects.toMatchObject({ code: "bad_message" });
  }
});

test("a record whose values came too late is not merged, and its next copy finds them here", async () => {
  const world = new LargeCluster();
  const { owners } = world.positions("k");
  const [coordinator, slow] = owners as [FakeNode, FakeNode];
  world.also = (_from, to, kind) => (to === slow.id && kind === "write" ? "silence" : "deliver");
  done(await world.putLarge(coordinator, "k", VALUE, { sloppy: false }));
  const write = coordinator.sent.find(({ to, kind }) => to === slow.id && kind === "write");
  if (write === undefined) throw new Error("it was sent to all owners");
  const deliver = async (diesMs: number) =>
    slow.handlers.write?.(write.fields, { from: coordinator.id, timeoutMs: 5_000, diesMs });
  // Two pieces come in each ms, and there are six.
  const soonMs = world.clock.monotonicMs() + 2.5;
  expect(await world.failure(deliver(soonMs))).toBeInstanceOf(PeerError);
  expect(slow.store.rows.size).toBe(0);
  const pieces = slow.sent.length;
  expect(pieces).toBeGreaterThan(0);
  await world.settle(deliver(Number.POSITIVE_INFINITY));
  expect(world.ownFile(slow, "k")?.length).toBe(VALUE.length);
  expect(slow.sent.length).toBe(pieces);
});

test("a value that does not match its head is refused, and nothing is left of it", async () => {
  const world = new LargeCluster();
  const { owners } = world.positions("k");
  const [coordinator, other] = owners as [FakeNode, FakeNode];
  world.also = (_from, to, kind) => {
    if (to === coordinator.id && kind === "piece") {
      for (const file of coordinator.store.values.files.values()) file[3] = 255;
    }
    return "deliver";
  };
  const outcome = await world.putLarge(coordinator, "k", largeBytes(3), { sloppy: false });
  expect(outcome).toMatchObject({ status: "quorum-not-reached", acks: { primary: 1 } });
  expect(other.store.rows.size).toBe(0);
  expect([...other.store.values.held.values()].every((count) => count === 0)).toBe(true);
});

// A retried put once waited six seconds for another transfer, with a timeout of 661 ms.
test("a wait for a value that another transfer is fetching ends at its own deadline", async () => {
  const world = new LargeCluster();
  const { owners, others } = world.positions("k");
  done(await world.putLarge(owners[0] as FakeNode, "k", VALUE, ALL));
  const gateway = others[0] as FakeNode;
  const [sibling] = found(await world.getAt(gateway, "k")).chosen as readonly [Sibling];
  world.also = (_from, _to, kind) => (kind === "piece" ? "silence" : "deliver");
  const startMs = world.clock.monotonicMs();
  const record = { context: [sibling.dot], siblings: [sibling] };
  const fetchWithin = (ms: number): Promise<unknown> =>
    withOwnValues(
      gateway.replication,
      { key: world.key("k"), record, diesMs: startMs + ms },
      "replica",
      () => "merged",
    ).catch((error: unknown) => [(error as PeerError).code, world.clock.monotonicMs() - startMs]);
  void fetchWithin(30_000);
  expect(await world.settle(fetchWithin(600))).toEqual(["expired", 600]);
});

test("a peer's record is neither copied nor merged while its value cannot be fetched", async () => {
  const world = new LargeCluster();
  const { owners, others } = world.positions("k");
  done(await world.putLarge(owners[0] as FakeNode, "k", VALUE, ALL));
  const gateway = others[0] as FakeNode;
  const [sibling] = found(await world.getAt(gateway, "k")).chosen as readonly [Sibling];
  const incoming = () => ({
    key: world.key("k"),
    record: { context: [sibling.dot], siblings: [sibling] },
    diesMs: world.clock.monotonicMs() + 600,
  });
  world.also = (_from, _to, kind) => (kind === "piece" ? "silence" : "deliver");
  const first = incoming();
  expect(await world.settle(ownCopy(gateway.replication, first))).toBeNull();
  expect(world.clock.monotonicMs()).toBe(first.diesMs);
  expect(await world.settle(mergeShown(gateway.replication, incoming()))).toBe(false);
  world.also = () => "deliver";
  const copy = await world.settle(ownCopy(gateway.replication, incoming()));
  expect(copy?.siblings.map(({ dot }) => dot)).toEqual([sibling.dot]);
});
