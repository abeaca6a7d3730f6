import { expect, test } from "bun:test";
import type { ActorId } from "../../src/core/base/ids.ts";
import { afterWrite, demandOf, NEW_SESSION } from "../../src/core/records/session.ts";
import { SessionSize } from "./session-size.ts";

test.each([
  { hasReplacedAll: true, keysKept: 64 },
  { hasReplacedAll: false, keysKept: 32 },
])("the count warns exactly when a session evicts: %j", ({ hasReplacedAll, keysKept }) => {
  const dots = ["a", "b"].map((actor) => ({ actor: actor as ActorId, epoch: 1, counter: 1 }));
  const fields = {
    stamp: 1,
    deleted: false,
    expiresAtMs: 0,
    context: hasReplacedAll ? dots : null,
  };
  const size = new SessionSize();
  let session = NEW_SESSION;
  for (let lo = 0; lo <= keysKept; lo++) {
    for (const dot of dots) session = afterWrite(session, { lo, hi: 0 }, { ...fields, dot }, 0);
    size.add(String(lo), hasReplacedAll);
    const hasEvicted = demandOf(session, { lo: 0, hi: 0 }).minimum === null;
    expect([size.mayHaveEvicted, hasEvicted]).toEqual([lo === keysKept, lo === keysKept]);
  }
});
