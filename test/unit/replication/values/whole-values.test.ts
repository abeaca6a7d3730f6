/** Nodes of the release that knows no pieces: their messages carry values whole, both ways. */
import { expect, test } from "bun:test";
import { estimateWireBytes } from "../../../../src/cluster/peers/wire/peer-codec.ts";
import { hasLargeValue } from "../../../../src/core/records/large-value.ts";
import {
  decodeReadResponse,
  encodeRead,
} from "../../../../src/replication/messages/data-messages.ts";
import { done } from "../../../support/hint-cluster.ts";
import { LargeCluster, largeBytes } from "../../../support/large-cluster.ts";
import { MESSAGES } from "../../../support/peer-messages.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const VALUE = largeBytes(1);
const ALL = { consistency: { level: "all" } } as const;

test("a released owner is sent the whole value, and others the name", async () => {
  const world = new LargeCluster();
  const { owners } = world.positions("k");
  const [coordinator, released, today] = owners as [FakeNode, FakeNode, FakeNode];
  world.released.add(released.id);
  done(await world.putLarge(coordinator, "k", VALUE, ALL));
  const bytesTo = (node: FakeNode) =>
    coordinator.sent
      .filter(({ to, kind }) => to === node.id && kind === "write")
      .map(({ fields }) => estimateWireBytes(fields) > VALUE.length);
  expect(bytesTo(released)).toEqual([true]);
  expect(bytesTo(today)).toEqual([false]);
});

test("a put that is forwarded to a released owner carries its value", async () => {
  const world = new LargeCluster();
  const { owners, others } = world.positions("k");
  for (const { id } of owners) world.released.add(id);
  const [entry] = others as [FakeNode];
  done(await world.putLarge(entry, "k", VALUE, ALL));
  const forward = entry.sent.find(({ kind }) => kind === "forward");
  expect(estimateWireBytes(forward?.fields ?? [])).toBeGreaterThan(VALUE.length);
  for (const owner of owners) expect(world.ownFile(owner, "k")?.length).toBe(VALUE.length);
});

test("a whole value from a released node is written to a file before it is merged", async () => {
  const world = new LargeCluster();
  const [coordinator] = world.positions("k").owners as [FakeNode];
  const value = new TextDecoder("latin1").decode(VALUE.map((byte) => byte % 128));
  done(await world.putAt(coordinator, "k", value, ALL));
  for (const { store } of world.nodes) {
    if (store === coordinator.store) continue;
    for (const { record } of store.rows.values()) expect(hasLargeValue(record)).toBe(true);
  }
});

test("a read by a released node gets the value, or only the head if it asks for no more", async () => {
  const world = new LargeCluster();
  const { owners, others } = world.positions("k");
  const [owner, asker] = [owners[0], others[0]] as [FakeNode, FakeNode];
  done(await world.putLarge(owner, "k", VALUE, ALL));
  world.released.add(asker.id);
  const { channel, env, membership } = asker.replication;
  const read = async (bodyBytesMax: number, sibling?: number) => {
    const version = membership.layout()?.version ?? 0;
    const fields = encodeRead(version, world.key("k"), bodyBytesMax, null, sibling);
    const options = { timeoutMs: 5_000, lane: "batch" } as const;
    const response = await world.settle(channel.send(owner.id, MESSAGES.read, fields, options));
    return decodeReadResponse(env.hasher, response, owner.id).record?.siblings[0]?.value;
  };
  for (const sibling of [undefined, 0]) {
    const value = await read(Number.MAX_SAFE_INTEGER, sibling);
    expect(value instanceof Uint8Array && Buffer.compare(value, VALUE) === 0).toBe(true);
  }
  expect(await read(1_024)).toBeNull();
});

test("anti-entropy exchanges whole values with a released node", async () => {
  for (const begins of [0, 1]) {
    const world = new LargeCluster(["eu", "us"]);
    const [has, lacks] = world.nodes as [FakeNode, FakeNode];
    world.also = () => "refuse";
    await world.putLarge(has, "k", VALUE, { consistency: { level: "one" }, sloppy: false });
    world.also = () => "deliver";
    world.released.add(lacks.id);
    for (const { trees } of world.nodes) while (trees.step(100));
    const [from, to] = begins === 0 ? [has, lacks] : [lacks, has];
    const layout = from.replication.membership.layout();
    if (layout === undefined) throw new Error("no layout");
    expect(await world.settle(from.antiEntropy.roundWith(to.id, layout), 600_000)).toBe(1);
    expect(world.ownFile(lacks, "k")?.length).toBe(VALUE.length);
    expect(world.nodes.flatMap(({ sent }) => sent).some(({ kind }) => kind === "piece")).toBe(
      false,
    );
  }
});
