import { describe, expect, test } from "bun:test";
import { decodeLayout, encodeLayout } from "../../../../src/cluster/layout/layout-codec.ts";
import { type NodeId, parseMachineId } from "../../../../src/core/base/ids.ts";
import type { LayoutDocument } from "../../../../src/core/layout/layout.ts";
import { legalSuccessor } from "../../../../src/core/layout/layout-successor.ts";
import {
  isSettingsQuorum,
  mayEndRegrouping,
  mayHideSettings,
} from "../../../../src/core/layout/member-majority.ts";
import {
  type TargetLayout,
  withTargetLayout,
} from "../../../../src/core/rebalance/target-layout.ts";
import { hash, next } from "../../../support/layout-cases.ts";
import { member, nodeId } from "../../../support/placement-cases.ts";
import { cluster, diligent, leaver, settle, stepOf } from "../../../support/rebalance-cases.ts";

function ordered(current: LayoutDocument, target: TargetLayout): LayoutDocument {
  const document = next(withTargetLayout(current, { acceptsFewerCopies: true, ...target }, hash));
  expect(legalSuccessor(current, document, hash)).toBeNull();
  expect(decodeLayout(encodeLayout(document))).toEqual(document);
  return document;
}

/** One letter for each member. More letters than members add members. */
function labelled(current: LayoutDocument, labels: string): LayoutDocument {
  const members = [...labels].map((label, at) => ({
    ...member(at),
    machine: parseMachineId(label),
  }));
  return ordered(current, { members });
}

const settled = (labels: string) => settle(labelled(cluster(labels.length), labels)).current;

function subsetsOf({ members }: LayoutDocument): readonly ((node: NodeId) => boolean)[] {
  return Array.from({ length: 2 ** members.length }, (_, bits) => {
    const subset = new Set(members.filter((_one, at) => (bits >> at) & 1).map(({ id }) => id));
    return (node) => subset.has(node);
  });
}

describe("across a change of machines, no reader misses an acknowledged setting", () => {
  const cases: Record<string, () => readonly [LayoutDocument, LayoutDocument]> = {
    "the first labels": () => [cluster(6), labelled(cluster(6), "aaaabc")],
    "machines that grow": () => [settled("abc"), labelled(settled("abc"), "abcaabb")],
    "two changes in a row": () => [cluster(6), labelled(labelled(cluster(6), "aaaabc"), "abcccc")],
    "members that leave": () => [
      settled("aaabbbc"),
      ordered(settled("aaabbbc"), { leaves: [0, 1, 3, 4].map((one) => leaver(one)) }),
    ],
  };
  for (const [name, make] of Object.entries(cases)) {
    test(name, () => {
      const [before, joint] = make();
      const after = { ...joint, regrouping: undefined };
      const subsets = subsetsOf(joint);
      const ids = joint.members.map(({ id }) => id);
      const written = subsets.filter((has) => isSettingsQuorum(before, has));
      expect(written.some((has) => !mayHideSettings(after, has))).toBe(true);
      expect(written.every((has) => mayHideSettings(joint, has))).toBe(true);
      for (const has of subsets) {
        const isEnough = isSettingsQuorum(before, has) && isSettingsQuorum(after, has);
        expect(isSettingsQuorum(joint, has)).toBe(isEnough);
        const meetsAll = written.every((other) => ids.some((id) => has(id) && other(id)));
        expect(mayEndRegrouping(joint, has)).toBe(meetsAll && isSettingsQuorum(after, has));
      }
    });
  }
});

describe("the phases of a change of machines", () => {
  const phasesOf = ({ relabelling, regrouping }: LayoutDocument) =>
    [relabelling, regrouping].map((phase) => phase !== undefined);

  test("begin only where they are needed", () => {
    expect(phasesOf(labelled(cluster(4), "abcd"))).toEqual([false, false]);
    expect(phasesOf(labelled(cluster(4), "aabc"))).toEqual([true, true]);
    expect(phasesOf(labelled(settled("aabc"), "xxyz"))).toEqual([false, false]);
    expect(phasesOf(labelled(settled("aabc"), "adbc"))).toEqual([false, true]);
    expect(phasesOf(labelled(settled("abc"), "abca"))).toEqual([false, true]);
    expect(phasesOf(ordered(cluster(3), { members: [member(3)] }))).toEqual([false, false]);
  });

  test("cannot be left out", () => {
    const current = cluster(4);
    const document = labelled(current, "aabc");
    for (const part of [
      { relabelling: undefined },
      { regrouping: undefined },
      { regrouping: { before: document.members } },
    ]) {
      expect(legalSuccessor(current, { ...document, ...part }, hash)).not.toBeNull();
    }
  });

  test("sync settings first, and end the relabelling after the last move", () => {
    const { acts, end } = settle(labelled(cluster(6), "aabbcc"));
    expect([acts[0], acts.at(-1), end]).toEqual(["regrouped", "relabelled", "settled"]);
  });

  test("refuse requests under the old labels, and count no delivery from before", () => {
    const current = labelled(settled("abcd"), "aabc");
    expect(current.change?.moved).toBe(current.version);
    const moved = { ...settle(current).current, relabelling: { since: current.version } };
    const facts = (node: NodeId) => ({ ...diligent(moved)(node), deliveredUnder: current.version });
    expect(stepOf(moved, facts)).toMatchObject({ status: "waits", why: "handing-over" });
    expect(labelled(moved, "adbc").relabelling).toEqual({ since: moved.version + 1 });
  });

  test("end although most of the old majority is lost", () => {
    const lost = [0, 1, 2].map((one) => leaver(one, { isLost: true }));
    const joint = ordered(labelled(cluster(5), "aaabc"), { leaves: lost });
    expect(mayEndRegrouping(joint, (node) => node === nodeId(3))).toBe(false);
    expect(mayEndRegrouping(joint, (node) => [nodeId(3), nodeId(4)].includes(node))).toBe(true);
  });
});
