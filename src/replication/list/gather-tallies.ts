/** Collects tallies that cover every shard of a count, and all end at the same key. */

import { compareBytes, keyAfter } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { TALLY_ROWS, TALLY_ROWS_MAX } from "../../core/base/limits.ts";
import { TALLY, type TallyResponse } from "../messages/tally-message.ts";
import type { Needs } from "../replica/context.ts";
import type { CountRequest } from "../replica/requests.ts";
import { askOwner, type GatherDeps, gatherCover, type NotCovered } from "./gather-cover.ts";
import { type Cover, coverOf, type ListScope } from "./list-cover.ts";
import { tallyLocal } from "./tally-local.ts";

type Deps = GatherDeps &
  Needs<"clock" | "counters" | "deadRuns" | "listQuotaRows" | "rebuild" | "store">;

/** Rounds in which the tallies may still end at different keys. */
const ROUNDS_MAX = 4;
/** A tally takes longer than the reads by which a node counts as slow. */
const EXTRA_PATIENCE_MS = 200;

export interface NodeTally extends TallyResponse {
  readonly node: NodeId;
}

export type GatheredTallies =
  | {
      readonly status: "ok";
      readonly tallies: readonly NodeTally[];
      /** Where they end. Null at the end of the range. */
      readonly lastKey: Uint8Array | null;
    }
  | { readonly status: "uneven" }
  | NotCovered;

/**
 * Nodes hold different keys, so equal numbers of rows end at different keys. The nearest node therefore goes first,
 * and its last key is the end for the others. If one of them has too many rows to get there, the end moves back.
 */
export async function gatherTallies(
  r: Deps,
  scope: ListScope,
  request: CountRequest,
  deadlineMs: number,
): Promise<GatheredTallies> {
  const { layout } = scope;
  const cover = coverOf(r, scope);
  const avoided = new Set<NodeId>();
  const fixed = {
    layoutVersion: layout.version,
    namespace: request.namespace.id,
    start: request.start,
    atMs: Math.floor(r.clock.nowForExpiryMs(request.session?.newestStamp)),
    conflict: request.conflict,
  };
  let lastKey: Uint8Array | null = null;
  let kept: readonly NodeTally[] = [];
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const bound: Uint8Array | null = lastKey;
    const limit = r.listQuotaRows ?? (round === 0 ? TALLY_ROWS : TALLY_ROWS_MAX);
    const message = { ...fixed, end: bound === null ? request.end : keyAfter(bound), limit };
    const gathered = await gatherCover<NodeTally>(r, {
      layout,
      cover: round === 0 ? anyOneOf(cover) : cover,
      kept,
      avoided,
      deadlineMs,
      extraPatienceMs: EXTRA_PATIENCE_MS,
      ask: async (node): Promise<NodeTally | null> => {
        r.counters.listTallies++;
        const here = (timeoutMs: number) => tallyLocal(r, message, timeoutMs);
        const tally = await askOwner(r, node, {
          layout,
          deadlineMs,
          message: TALLY,
          request: message,
          here,
        });
        return tally && { ...tally, node, lastKey: tally.lastKey ?? bound };
      },
    });
    if (gathered.status !== "ok") return gathered;
    const tallies: readonly NodeTally[] = gathered.responses;
    const [first] = tallies.toSorted(byEnd) as [NodeTally];
    ({ lastKey } = first);
    kept = tallies.filter((tally) => byEnd(tally, first) === 0);
    if (round > 0 && kept.length === tallies.length) return { status: "ok", tallies, lastKey };
  }
  return { status: "uneven" };
}

function anyOneOf(cover: Cover): Cover {
  const quorumsOf = new Map([...cover.quorumsOf.keys()].map((node) => [node, [0]]));
  return { ...cover, needed: [1], quorumsOf };
}

function byEnd({ lastKey: a }: NodeTally, { lastKey: b }: NodeTally): number {
  return a === null || b === null ? Number(a === null) - Number(b === null) : compareBytes(a, b);
}
