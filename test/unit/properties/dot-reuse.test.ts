/**
 * The epoch rule under amnesia: replicas that write, exchange and forget a row at random. One dot, one value; and every
 * write is in the end held or covered. Research found 576 of 6,000 schedules losing writes without such a rule.
 */
import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { covers } from "../../../src/core/records/context.ts";
import {
  decideDot,
  type MintedDot,
  mintedAfterReplication,
} from "../../../src/core/records/mint.ts";
import { EMPTY_RECORD, mergeRecords, putSibling } from "../../../src/core/records/record.ts";
import type { CausalRecord, Context, Dot } from "../../../src/core/records/version.ts";
import { actorOf, siblingOf } from "../../support/arbitraries.ts";

const NODES = 3;

interface Row {
  record: CausalRecord | null;
  minted: MintedDot | null;
  epochs: number;
}

type Step =
  | {
      readonly kind: "put";
      readonly node: number;
      readonly client: number;
      readonly blind: boolean;
    }
  | { readonly kind: "get"; readonly node: number; readonly client: number }
  | { readonly kind: "send"; readonly node: number; readonly to: number }
  | { readonly kind: "forget"; readonly node: number };

const arbitraryNode = fc.nat(NODES - 1);
const arbitraryStep: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant("put"),
      node: arbitraryNode,
      client: fc.nat(1),
      blind: fc.boolean(),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({ kind: fc.constant("get"), node: arbitraryNode, client: fc.nat(1) }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant("send"), node: arbitraryNode, to: arbitraryNode }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("forget"), node: arbitraryNode }) },
);

class World {
  readonly rows: Row[] = Array.from({ length: NODES }, () => ({
    record: null,
    minted: null,
    epochs: 0,
  }));
  readonly contexts: Context[] = [[], []];
  /** Every value ever written, by its dot, and all that a later write or a reader's context has seen. */
  readonly written = new Map<string, Dot>();
  duplicates = 0;

  step(step: Step): void {
    switch (step.kind) {
      case "put":
        this.#put(step.node, step.blind ? null : (this.contexts[step.client] ?? []));
        break;
      case "get":
        this.contexts[step.client] = this.#row(step.node).record?.context ?? [];
        break;
      case "send":
        this.#merge(step.to, this.#row(step.node).record);
        break;
      case "forget":
        this.#forget(step.node);
        break;
    }
  }

  #row(node: number): Row {
    return this.rows[node] as Row;
  }

  #put(node: number, context: Context | null): void {
    const row = this.#row(node);
    const dot = decideDot({
      actorId: actorOf(node + 1),
      minted: row.minted,
      localContext: row.record?.context ?? [],
      incomingContext: context ?? [],
      takeEpoch: () => ++row.epochs,
    });
    const name = JSON.stringify(dot);
    if (this.written.has(name)) this.duplicates++;
    this.written.set(name, dot);
    row.record = putSibling(row.record, context, siblingOf(dot));
    row.minted = dot;
    // Durable on two nodes before it is acknowledged, so that forgetting one row cannot be what loses it.
    this.#merge((node + 1) % NODES, row.record);
  }

  #merge(node: number, incoming: CausalRecord | null): void {
    if (incoming === null) return;
    const row = this.#row(node);
    row.minted = mintedAfterReplication({
      actorId: actorOf(node + 1),
      minted: row.minted,
      incomingContext: incoming.context,
    });
    row.record = mergeRecords(row.record ?? EMPTY_RECORD, incoming);
  }

  /** One row unreadable: gone with its local column. Never the last good copy. */
  #forget(node: number): void {
    const row = this.#row(node);
    for (let i = 0; i < NODES; i++) if (i !== node) this.#merge(i, row.record);
    row.record = null;
    row.minted = null;
  }

  healed(): CausalRecord {
    return this.rows.reduce(
      (merged, row) => mergeRecords(merged, row.record ?? EMPTY_RECORD),
      EMPTY_RECORD,
    );
  }
}

describe("the epoch rule", () => {
  test("no dot is given to two values, whatever is forgotten, and every write is held or covered", async () => {
    await fc.assert(
      fc.property(fc.array(arbitraryStep, { maxLength: 60 }), (steps) => {
        const world = new World();
        for (const step of steps) world.step(step);
        expect(world.duplicates).toBe(0);
        const healed = world.healed();
        for (const dot of world.written.values()) expect(covers(healed.context, dot)).toBe(true);
        for (const { dot } of healed.siblings) {
          expect(world.written.has(JSON.stringify(dot))).toBe(true);
        }
      }),
      { numRuns: 300 },
    );
  });
});
