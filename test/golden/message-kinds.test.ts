import { expect, test } from "bun:test";
import { MESSAGES } from "../support/peer-messages.ts";

/** Released nodes send these numbers. A star: a part of the message may be stored although the disk is full. */
const RELEASED = `1 write, 2 read, 3 forward*, 4 scan, 6 hint, 7 hints, 8 held, 9 piece, 12 introduce, 16 gossip,
17 probe, 18 join, 19 layout, 20 freeze, 21 prepare, 22 accept, 23 decided*, 24 settings*, 25 propose*, 26 tokens*,
27 ring, 32 treeRoots, 33 treeSums, 34 treeRows, 35 treePull, 36 treePush, 37 unitRows, 38 heldRows, 48 reapAsk,
49 reapDo*, 50 horizons, 51 restored, 52 actorSeen, 53 holdings, 54 acceptGaps*, 56 window,
60 singles, 61 readSlice, 64 push, 65 pushAbort, 68 manyHeldRows, 70 vote, 71 pass*, 77 changes, 78 confirm,
80 traffic`;

test("each peer message keeps its number and its rule for a full disk", () => {
  const declared = Object.values(MESSAGES).map(
    ({ id, name, onDiskFull }) => `${id} ${name}${onDiskFull === "maybe-stored" ? "*" : ""}`,
  );
  expect(declared).toEqual(RELEASED.split(/,\s/));
});
