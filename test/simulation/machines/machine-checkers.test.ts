import { describe, expect, test } from "bun:test";
import { encodeHintNote } from "../../../src/replication/replica/hint-note.ts";
import { createTestHasher } from "../../support/hasher.ts";
import { judgeMachinesOfWrite } from "../checkers/machines.ts";
import { dotOf, HandMade } from "../hand-made.ts";
import type { MachineOptions } from "../options.ts";
import { LAYOUT_META } from "../ring/ring-book.ts";
import { type Labels, trueLabels } from "./labels.ts";

const hasher = await createTestHasher();
const NOTE = encodeHintNote({ needed: 2, sinceMs: 0 });

/** The owners 0, 1 and 2 are on three machines. Node 3 is beside node 0, and node 4 beside node 1. */
const MACHINES: MachineOptions = {
  ofNodes: [0, 1, 2, 0, 1],
  labelling: null,
  labelsSingleNodes: false,
  crashMs: 0,
  pauseMs: 0,
  cutMs: 0,
  loseDiskMs: 0,
  atSteps: 0,
  endsWithOutage: false,
};

function handMade(): HandMade {
  const made = new HandMade(hasher, { nodes: 5, gateways: 0, copies: 3, machines: MACHINES });
  // The atlas takes a node without a layout for one that has lost its database.
  for (const { disk } of made.world.nodes) disk.mark({ [LAYOUT_META]: new Uint8Array(1) });
  return made;
}

/** Node 0 stores a put, and `fallback` has its hint. */
function putWithHint(made: HandMade, fallback: number): ReturnType<HandMade["put"]> {
  const put = made.put(dotOf(0, 1), [0]);
  made.keep(fallback, 2, put.record, NOTE);
  return put;
}

function useLayout({ key }: HandMade, owners: readonly number[], labels: Labels): void {
  const sets = { writes: [owners], reads: owners, all: owners };
  key.moves.push({ ...sets, version: 1, labels, actors: new Set([0]), endMs: Infinity });
  key.owners = owners;
}

describe("a write that is acknowledged at quorum", () => {
  function verdicts(made: HandMade, fallback: number): string[] {
    const { world, key } = made;
    const { op } = putWithHint(made, fallback);
    judgeMachinesOfWrite(world.violate.bind(world), world.nodes, key, op);
    return made.verdicts;
  }

  test("must be on two machines, through owners or fallbacks", () => {
    expect(verdicts(handMade(), 4)).toEqual([]);
    expect(verdicts(handMade(), 3)).toEqual(["lost-writes"]);
  });

  test("may be on one machine until the layout has labels and the shard has moved", () => {
    const under = (owners: readonly number[], isLabelled: boolean): string[] => {
      const made = handMade();
      useLayout(made, owners, isLabelled ? trueLabels(made.world.nodes) : []);
      return verdicts(made, 3);
    };
    expect(under([0, 1, 2], false)).toEqual([]);
    expect(under([0, 1, 4], true)).toEqual([]);
    expect(under([0, 1, 2], true)).toEqual(["lost-writes"]);
  });
});

describe("a machine may lose its disk", () => {
  test("unless it has all copies of an acknowledged write", () => {
    const mayLose = (fallback: number): boolean => {
      const made = handMade();
      putWithHint(made, fallback);
      return made.world.atlas.mayLoseDatabases([0, 3]);
    };
    expect([mayLose(4), mayLose(3)]).toEqual([true, false]);
  });

  test("unless it has most owners of a key", () => {
    const made = handMade();
    useLayout(made, [0, 3, 1], []);
    const { atlas } = made.world;
    expect([atlas.mayLoseDatabases([0, 3]), atlas.mayLoseDatabases([1, 4])]).toEqual([false, true]);
  });
});

test("the nodes of a machine have one clock", () => {
  const { world } = handMade();
  world.node(3).jump(1_000);
  expect(world.nodes.map(({ jumpedMs }) => jumpedMs)).toEqual([1_000, 0, 0, 1_000, 0]);
});
