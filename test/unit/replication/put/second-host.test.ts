/** Puts whose quorum lies on one host. */
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { PeerError } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { done, HintCluster } from "../../../support/hint-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

/** `hosts` has a letter for each owner, and then for each other node. */
function cluster(hosts: string) {
  const world = new HintCluster(Array.from({ length: 6 }, () => "eu"));
  const { owners, others } = world.positions("k");
  const nodes: FakeNode[] = [...owners, ...others];
  for (const [at, host] of [...hosts].entries()) world.hosts.set((nodes[at] as FakeNode).id, host);
  return { world, nodes, first: nodes[0] as FakeNode };
}

function refuse(): never {
  throw new PeerError("refused", "disk_full", "no space");
}

test.each([
  ["an owner on a second host", "xxyxxx", {}, { primary: 3, fallback: 0 }],
  ["that owner in a strict put", "xxyxxx", { sloppy: false }, { primary: 3, fallback: 0 }],
  ["a fallback on a second host", "xxxxyx", {}, { primary: 3, fallback: 1 }],
  ["no fallback in a strict put", "xxxxyx", { sloppy: false }, { primary: 2, fallback: 0 }],
  ["nothing on a single host", "xxxxxx", {}, { primary: 2, fallback: 0 }],
  ["nothing on separate hosts", "uvwxyz", {}, { primary: 2, fallback: 0 }],
  ["nothing while hosts are unknown", "", {}, { primary: 2, fallback: 0 }],
])("a quorum waits for %s", async (_, hosts, options, acks) => {
  const { world, first } = cluster(hosts);
  expect(done(await world.putAt(first, "k", "v", options)).acks).toMatchObject(acks);
});

test("hosts never change whether a put succeeds", async () => {
  const six = <T>(...values: T[]) =>
    fc.array(fc.constantFrom(...values), { minLength: 6, maxLength: 6 });
  const put = async (hosts: string, faults: string[], sloppy: boolean, isTight: boolean) => {
    const { world, nodes, first } = cluster(hosts);
    first.store.isTight = isTight;
    for (const [at, node] of nodes.entries()) {
      if (at === 0) continue;
      if (faults[at] === "down") world.leave(node);
      if (faults[at] === "full") Object.assign(node.handlers, { write: refuse, hint: refuse });
      const hang = () => new Promise(() => undefined);
      if (faults[at] === "hangs") Object.assign(node.handlers, { write: hang, hint: hang });
    }
    return (await world.putAt(first, "k", "v", { sloppy })).status;
  };
  const faults = six("none", "none", "down", "full", "hangs");
  await fc.assert(
    fc.asyncProperty(
      six("x", "x", "y"),
      faults,
      fc.boolean(),
      fc.boolean(),
      async (hosts, faults, sloppy, isTight) => {
        const terms = [faults, sloppy, isTight] as const;
        expect(await put(hosts.join(""), ...terms)).toBe(await put("", ...terms));
      },
    ),
  );
});
