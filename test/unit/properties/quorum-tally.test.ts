import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { type NodeId, parseNodeId, type RegionId } from "../../../src/core/base/ids.ts";
import {
  consistencyIn,
  type QuorumGroup,
  type Requirement,
  requirementOf,
} from "../../../src/core/layout/consistency.ts";
import type { MachineKey } from "../../../src/core/layout/machines.ts";
import { QuorumTally, WriteTally } from "../../../src/core/layout/quorum.ts";

const nodeOf = (i: number): NodeId => parseNodeId(i.toString(16).padStart(32, "0"));

type Event =
  | { readonly kind: "ack" | "fail"; readonly node: number }
  | { readonly kind: "fallback"; readonly node: number; readonly owner: number };

/** A slow reference implementation that scans the whole history each time. */
function naive(requirement: Requirement, events: readonly Event[]) {
  const ownerOf = new Map<NodeId, NodeId>(requirement.owners.map((owner) => [owner, owner]));
  const acked = new Set<NodeId>();
  const failed = new Set<NodeId>();
  for (const event of events) {
    const node = nodeOf(event.node);
    if (event.kind === "fallback") {
      if (!ownerOf.has(node)) ownerOf.set(node, nodeOf(event.owner));
    } else if (ownerOf.has(node)) {
      if (event.kind === "ack") acked.add(node);
      else failed.add(node);
    }
  }
  const machinesIn = (nodes: readonly NodeId[]): number =>
    new Set(nodes.map((node) => requirement.machineOf?.(node) ?? node)).size;
  const won = (voters: (node: NodeId) => boolean) =>
    machinesIn([...ownerOf.keys()].filter(voters)) >= requirement.needed &&
    requirement.groups.every((group) => {
      const voted = [...ownerOf].filter(
        ([node, owner]) => group.owners.includes(owner) && voters(node),
      );
      return machinesIn(voted.map(([node]) => node)) >= group.needed;
    });
  const isOwner = (node: NodeId) => requirement.owners.includes(node);
  const primary = [...acked].filter(isOwner).length;
  const counts = {
    primary,
    fallback: machinesIn([...acked]) - primary,
    of: requirement.owners.length,
  };
  if (won((node) => acked.has(node))) return { outcome: "won", counts };
  if (won((node) => acked.has(node) || !failed.has(node))) return { outcome: "pending", counts };
  return { outcome: "lost", counts };
}

/** One to three groups of one to three owners each, perhaps owners that belong to none, and perhaps more needed than by the groups. */
const arbitraryRequirement: fc.Arbitrary<Requirement> = fc
  .record({
    groups: fc.array(fc.record({ size: fc.integer({ min: 1, max: 3 }), part: fc.nat(2) }), {
      minLength: 1,
      maxLength: 3,
    }),
    extra: fc.nat(2),
    more: fc.nat(2),
    countsMachines: fc.boolean(),
  })
  .map(({ groups, extra, more, countsMachines }) => {
    const owners: NodeId[] = [];
    const built: QuorumGroup[] = [];
    for (const { size, part } of groups) {
      const own = Array.from({ length: size }, (_, i) => nodeOf(owners.length + i));
      owners.push(...own);
      built.push({ owners: own, needed: 1 + (part % size) });
    }
    for (let i = 0; i < extra; i++) owners.push(nodeOf(owners.length));
    const needed = built.reduce((sum, group) => sum + group.needed, more);
    const ofNodes = { owners, groups: built, needed: Math.min(needed, owners.length) };
    // Each owner has a machine of its own, one machine has none, and the other nodes are dealt out among them.
    const machineOf = (node: NodeId): MachineKey =>
      nodeOf(Number.parseInt(node, 16) % (owners.length + 1));
    return countsMachines ? { ...ofNodes, machineOf } : ofNodes;
  });

test("the tally agrees with a count over the whole history after every event", async () => {
  const event: fc.Arbitrary<Event> = fc.oneof(
    fc.record({ kind: fc.constantFrom("ack", "fail"), node: fc.nat(13) }),
    fc.record({
      kind: fc.constant("fallback"),
      node: fc.integer({ min: 0, max: 13 }),
      owner: fc.nat(10),
    }),
  );
  const reached = { pending: 0, won: 0, lost: 0 };
  await fc.assert(
    fc.property(arbitraryRequirement, fc.array(event, { maxLength: 24 }), (requirement, drawn) => {
      const tally = new QuorumTally(requirement);
      const events: Event[] = [];
      const asked = new Set(requirement.owners);
      for (const step of drawn) {
        if (step.kind === "fallback") {
          const owner = requirement.owners[step.owner % requirement.owners.length] as NodeId;
          events.push({ ...step, owner: requirement.owners.indexOf(owner) });
          tally.addFallback(nodeOf(step.node), owner);
          asked.add(nodeOf(step.node));
        } else if (asked.has(nodeOf(step.node))) {
          events.push(step);
          if (step.kind === "ack") tally.ack(nodeOf(step.node));
          else tally.fail(nodeOf(step.node));
        }
        const expected = naive(requirement, events);
        expect(tally.outcome() as string).toBe(expected.outcome);
        expect(tally.counts()).toEqual(expected.counts);
        expect(tally.countedFallbacks()).toHaveLength(expected.counts.fallback);
        expect(tally.missing() === 0).toBe(tally.outcome() === "won");
        reached[tally.outcome()]++;
      }
    }),
    { numRuns: 1_500 },
  );
  for (const count of Object.values(reached)) expect(count).toBeGreaterThan(20);
});

/** Two sets of owners that may share some, as while a shard moves; `count` is an explicit w, 0 for none. */
const arbitraryMove = fc.record({
  sets: fc.tuple(
    fc.uniqueArray(fc.nat(6), { minLength: 1, maxLength: 5 }),
    fc.uniqueArray(fc.nat(6), { minLength: 1, maxLength: 5 }),
  ),
  count: fc.nat(5),
});

function requirementsOf(sets: readonly (readonly NodeId[])[], count: number): Requirement[] {
  return sets.map((owners) => {
    const asked = count === 0 ? ({ level: "quorum" } as const) : { count };
    const outcome = requirementOf({
      consistency: consistencyIn(owners, sets, asked),
      owners,
      replicationFactor: 5,
      layout: { regionOf: () => "eu" as RegionId },
      coordinatorRegion: "eu" as RegionId,
      regionRank: () => 0,
    });
    if (!outcome.ok) throw new Error(outcome.failure.status);
    return outcome.requirement;
  });
}

test("a put under two sets of owners is won by a quorum of each, counted by its own size", async () => {
  const event: fc.Arbitrary<Event> = fc.oneof(
    fc.record({ kind: fc.constantFrom("ack", "fail"), node: fc.nat(9) }),
    // Fallbacks are no owners.
    fc.record({
      kind: fc.constant("fallback"),
      node: fc.integer({ min: 7, max: 9 }),
      owner: fc.nat(9),
    }),
  );
  const reached = { pending: 0, won: 0, lost: 0 };
  await fc.assert(
    fc.property(arbitraryMove, fc.array(event, { maxLength: 24 }), ({ sets, count }, drawn) => {
      const named = sets.map((set) => set.map(nodeOf));
      const owners = [...new Set(named.flat())];
      const w = Math.min(count, Math.max(...sets.map((set) => set.length)));
      const tally = new WriteTally(requirementsOf(named, w));
      /** Every node that was asked, with the owner for which it counts. */
      const fallbackFor = new Map<NodeId, NodeId>(owners.map((owner) => [owner, owner]));
      const acked = new Set<NodeId>();
      const failed = new Set<NodeId>();
      for (const step of drawn) {
        const node = nodeOf(step.node);
        if (step.kind === "fallback") {
          const owner = owners[step.owner % owners.length] as NodeId;
          if (!fallbackFor.has(node)) fallbackFor.set(node, owner);
          tally.addFallback(node, owner);
        } else if (fallbackFor.has(node)) {
          (step.kind === "ack" ? acked : failed).add(node);
          if (step.kind === "ack") tally.ack(node);
          else tally.fail(node);
        }
        const isWon = (counts: (node: NodeId) => boolean) =>
          named.every((set) => {
            const needed = w === 0 ? Math.floor(set.length / 2) + 1 : Math.min(w, set.length);
            const votes = [...fallbackFor].filter(
              ([id, owner]) => set.includes(owner) && counts(id),
            );
            return votes.length >= needed;
          });
        const outcome = tally.outcome();
        expect(outcome === "won").toBe(isWon((id) => acked.has(id)));
        expect(outcome === "lost").toBe(!isWon((id) => acked.has(id) || !failed.has(id)));
        expect(tally.counts()).toEqual({
          primary: owners.filter((id) => acked.has(id)).length,
          fallback: [...acked].filter((id) => !owners.includes(id)).length,
          of: owners.length,
        });
        reached[outcome]++;
      }
    }),
    { numRuns: 1_500 },
  );
  for (const count of Object.values(reached)) expect(count).toBeGreaterThan(20);
});

test("a count above every owner set is refused, as with one set", () => {
  const sets = [[nodeOf(0)], [nodeOf(0), nodeOf(1)]];
  expect(requirementsOf(sets, 2).map(({ needed }) => needed)).toEqual([1, 2]);
  expect(() => requirementsOf(sets, 3)).toThrow("count-above-owners");
});
