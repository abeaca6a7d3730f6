import { expect, test } from "bun:test";
import { syncAll } from "../../../src/cluster/catch-up.ts";
import { PeerError } from "../../../src/cluster/peers/wire/peer-channel.ts";

type Arguments = Parameters<typeof syncAll>;

/** The peers `b` and `c` refuse this many requests in all. */
function unreached(code: "behind" | "not_ready", refusals: number): Promise<readonly string[]> {
  const members = ["a", "b", "c"].map((id) => ({ id, role: "storage" }));
  const membership = {
    self: "a",
    layout: () => ({ document: { members, voters: [], change: null } }),
    liveness: () => "up",
  };
  let left = refusals;
  const ask = () =>
    left-- > 0 ? Promise.reject(new PeerError("refused", code, "")) : Promise.resolve();
  const clock = { after: (_ms: number, act: () => void) => queueMicrotask(act) };
  const parts = {
    recovery: { fetchFrom: ask },
    settings: { exchange: ask },
    tokens: { syncWith: ask },
    options: { env: { clock } },
  };
  return syncAll(membership as unknown as Arguments[0], parts as unknown as Arguments[1]);
}

test("peers that are a layout behind for a moment are not taken for silent", async () => {
  expect(await unreached("behind", 4)).toEqual([]);
  expect(await unreached("behind", 1_000)).toEqual(["b", "c"]);
  expect(await unreached("not_ready", 2)).toEqual(["b", "c"]);
});
