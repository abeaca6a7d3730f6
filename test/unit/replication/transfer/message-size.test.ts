import { beforeEach, expect, test } from "bun:test";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { RUN_ROWS_MAX } from "../../../../src/core/base/limits.ts";
import { Throttle } from "../../../../src/replication/replica/throttle.ts";
import { messageSize } from "../../../../src/replication/transfer/message-size.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

const MIB = 1024 * 1024;
let c: ReplicationCluster;

beforeEach(() => {
  c = new ReplicationCluster(["eu", "eu", "eu"]);
});

/** The rows and bytes of a page between the first two nodes. */
function sizeAt(perSecond = Number.POSITIVE_INFINITY): readonly number[] {
  const throttle = new Throttle(c.clock, perSecond);
  const parts = { r: c.node(0).replication, rowsThrottle: throttle, bytesThrottle: throttle };
  const { rowsMax, bytesMax } = messageSize(parts, [c.node(1).id], RUN_ROWS_MAX);
  return [rowsMax, bytesMax];
}

function reportClientsAt(node: number): void {
  c.node(0).replication.membership.hasClients = (id: NodeId) => id === c.node(node).id;
}

test("messages have their full size while neither side has clients", () => {
  reportClientsAt(2);
  expect(sizeAt()).toEqual([2048, MIB]);
});

test("messages are small while the other side has clients", () => {
  reportClientsAt(1);
  expect(sizeAt()).toEqual([256, MIB / 4]);
});

test.each([
  [0, 256, MIB / 4],
  [25, 256, MIB / 4],
  [50, 512, MIB / 2],
  [300, 2048, MIB],
])("beside its own clients, a node %d ms away is asked for %d rows", (distanceMs, rows, bytes) => {
  const { counters, peerTimes } = c.node(0).replication;
  counters.gets++;
  peerTimes.distanceMs = () => distanceMs;
  expect(sizeAt()).toEqual([rows, bytes]);
});

test("a low rate limit makes messages smaller still", () => {
  reportClientsAt(1);
  expect(sizeAt(100)).toEqual([10, 10]);
});
