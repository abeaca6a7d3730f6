import { expect, test } from "bun:test";
import type { MemberEntry } from "../../../../src/cluster/members/member-entry.ts";
import type { Member, MemberList } from "../../../../src/cluster/members/member-list.ts";
import { MemberPlatforms } from "../../../../src/cluster/members/member-platforms.ts";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { healthyProbeBudget } from "../../../support/probe-budget.ts";

/** A node responds with its host in `hosts`, and fails without one. */
function setUp(count: number, hasPlatform = true) {
  const all = Array.from({ length: count }, (_, at) => {
    const entry = { id: `n${at}`, incarnation: 1, nonce: 1, hasPlatform } as MemberEntry;
    return { entry, state: "up" } as Member;
  });
  const hosts = new Map<string, string>();
  const asked: string[] = [];
  const members = {
    others: () => all.values(),
    get: (node: NodeId) => all.find(({ entry }) => entry.id === node),
  };
  const platforms = new MemberPlatforms(
    {
      send: async (node) => {
        asked.push(node);
        const host = hosts.get(node);
        if (host === undefined) throw new Error("unreachable");
        return [host, false];
      },
      sendTo: () => Promise.reject(new Error("not used")),
    },
    members as unknown as MemberList,
    healthyProbeBudget({ monotonicMs: () => 0 }),
  );
  const rounds = async (rounds: number) => {
    for (let round = 0; round < rounds; round++) {
      platforms.tick();
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  return { all, hosts, asked, rounds, hostOf: (id: string) => platforms.of(id as NodeId)?.host };
}

test("a process is asked once, and a node that has moved never shows its former host", async () => {
  const { all, hosts, asked, rounds, hostOf } = setUp(1);
  hosts.set("n0", "w1");
  await rounds(3);
  expect([hostOf("n0"), asked.length]).toEqual(["w1", 1]);
  hosts.set("n0", "w2");
  for (const member of all) member.entry = { ...member.entry, incarnation: 2 };
  expect(hostOf("n0")).toBeUndefined();
  await rounds(3);
  expect([hostOf("n0"), asked.length]).toEqual(["w2", 2]);
});

test("a released node is never asked", async () => {
  const { asked, rounds } = setUp(2, false);
  await rounds(2);
  expect(asked).toEqual([]);
});

test("members that do not respond are asked again, and keep no other waiting", async () => {
  const { hosts, rounds, hostOf } = setUp(20);
  hosts.set("n19", "w19");
  await rounds(3);
  expect(hostOf("n19")).toBe("w19");
  hosts.set("n0", "w0");
  await rounds(3);
  expect(hostOf("n0")).toBe("w0");
});
