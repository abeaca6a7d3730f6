import { expect, test } from "bun:test";
import { actorIdFromBytes } from "../../../../src/core/base/ids.ts";
import { ReapingCluster } from "../../../support/reaping-cluster.ts";

const MINUTE_MS = 60_000;

test("each member learns this node's actor once per start, and again when the actor changes", async () => {
  const c = new ReapingCluster(3);
  const { sent, replication } = c.node(0);
  const told = () => sent.filter(({ kind }) => kind === "introduce").length;
  await c.pass(MINUTE_MS);
  expect(told()).toBe(2);
  replication.actors.renewed(replication.store.actorId);
  await c.pass(MINUTE_MS);
  expect(told()).toBe(4);
  await c.stop();
});

// Found by the simulator (seed 10899): its peers waited for ever for an ack of the generation that they knew it by.
test("a rolled-back node raises its generation above the one that others know, unprompted", async () => {
  const c = new ReapingCluster(3);
  const { id, replication } = c.node(0);
  const other = c.node(1).replication;
  other.actors.learn(id, { actor: actorIdFromBytes(new Uint8Array(16).fill(7)), generation: 9 });
  await c.pass(MINUTE_MS);
  expect(replication.actors.own.generation).toBeGreaterThan(9);
  expect(other.actors.generationOf(id)).toBe(replication.actors.own.generation);
  await c.stop();
});
