import { expect, test } from "bun:test";
import { PeerError } from "../../../src/cluster/peers/wire/peer-channel.ts";
import { formedWorld, type TestNode } from "../../support/cluster-world.ts";

test.each(["unauthorized", "wrong_option"])(
  "a member whose hello ends with %s is shown as refused, for as long as it runs",
  async (code) => {
    const world = await formedWorld(3);
    const [asked, , odd] = world.nodes as [TestNode, TestNode, TestNode];
    const shown = () => asked.cluster.members().find(({ id }) => id === odd.id);
    world.interfere = (from, to, _kind, isResponse) => {
      if (from !== odd.index && to !== odd.index) return undefined;
      if (isResponse) return null;
      throw new PeerError("refused", code, "The details");
    };
    await world.runFor(60_000);
    expect(shown()).toMatchObject({ state: "down", refused: expect.stringContaining("details") });
    world.interfere = () => undefined;
    world.kill(odd);
    await world.runFor(60_000);
    expect([shown()?.state, shown()?.refused]).toEqual(["down", undefined]);
  },
);
