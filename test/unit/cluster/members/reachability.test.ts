import { expect, test } from "bun:test";
import { PeerError } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { formedWorld, type TestNode } from "../../../support/cluster-world.ts";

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

test("a member whose name cannot be looked up is shown with that cause, until it responds", async () => {
  const world = await formedWorld(3);
  const [asked, , odd] = world.nodes as [TestNode, TestNode, TestNode];
  const shown = () => asked.cluster.members().find(({ id }) => id === odd.id)?.dnsFailure;
  let code = "dns";
  world.interfere = (from, to, _kind, isResponse) => {
    if (from !== asked.index || to !== odd.index || isResponse) return undefined;
    throw new PeerError("unreachable", code, `The details of ${code}`);
  };
  await world.runFor(20_000);
  expect(shown()).toBe("The details of dns");
  code = "peer_failing";
  await world.runFor(20_000);
  expect(shown()).toBe("The details of dns");
  world.interfere = () => undefined;
  await world.runFor(20_000);
  expect(shown()).toBeUndefined();
});
