/** Nodes of different versions compute placements for one cluster, so those without labels must never change. */
import { expect, test } from "bun:test";
import { createHash } from "node:crypto";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import type {
  Assignment,
  LayoutMember,
  PlacementPolicy,
} from "../../../../src/core/layout/layout.ts";
import { assign } from "../../../../src/core/layout/placement.ts";
import { chooseVoters } from "../../../../src/core/layout/voters.ts";
import { SeededRandom } from "../../../simulation/seeded-random.ts";
import { member, onMachine, regionOf, zoneOf } from "../../../support/placement-cases.ts";

const POLICIES: readonly PlacementPolicy[] = [
  { n: 1 },
  { n: 2 },
  { n: 3 },
  { n: 5 },
  { regions: { eu: 2, us: 1 } },
];

/** Hashes the owners and voters of seeded clusters, through joins, leaves and changes of weight or location. */
function digestOfHistories(relabel: (one: LayoutMember) => LayoutMember): string {
  const digest = createHash("sha256");
  for (let seed = 1; seed <= 100; seed++) {
    const random = new SeededRandom(seed);
    const pick = <Item>(items: readonly Item[]) => items[random.below(items.length)] as Item;
    const policy = pick(POLICIES);
    const members = new Map<number, LayoutMember>();
    let owners: Assignment | null = null;
    let voters: readonly NodeId[] = [];
    for (let step = 0; step < 12; step++) {
      const number = random.below(12);
      const drawn = member(number, {
        region: regionOf(pick(["ap", "eu", "eu", "us"])),
        zone: zoneOf(pick(["a", "b", "c"])),
        weight: pick([0.5, 1, 1, 2, 3.7]),
        role: random.below(8) === 0 ? "gateway" : "storage",
      });
      if (members.has(number) && random.below(2) === 0) members.delete(number);
      else members.set(number, relabel(drawn));
      owners = assign({ previous: owners, members: [...members.values()], policy, partitions: 32 });
      voters = chooseVoters([...members.values()], voters);
      digest.update(JSON.stringify([owners, voters]));
    }
  }
  return digest.digest("hex");
}

/** What the placement code of version 0.5.0 gives. */
const DIGEST = "076ef5167e2ce4417c23db370dd3dbbd7aa852ce30e00433f0bf722412477786";

test("without labels, owners and voters are those of version 0.5.0", () => {
  expect(digestOfHistories((one) => one)).toBe(DIGEST);
});

test("labels that give each node a machine of its own change neither owners nor voters", () => {
  expect(digestOfHistories((one) => onMachine(one, `m${one.id.slice(-8)}`))).toBe(DIGEST);
});
