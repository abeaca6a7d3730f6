import { expect, test } from "bun:test";
import { PeerError } from "../../../src/cluster/peers/wire/peer-channel.ts";
import { count, int, noFields, wireStruct } from "../../../src/cluster/peers/wire/wire-struct.ts";
import { parseNodeId } from "../../../src/core/base/ids.ts";
import { DataGuard } from "../../../src/replication/data-guard.ts";
import { type Checks, dataMessage } from "../../../src/replication/messages/declaration.ts";
import { declaredKinds } from "../../support/golden-messages.ts";

/** The receiver has layout 5, and shards last moved in layout 4. Fetching a layout takes 10 ms. */
interface Situation {
  readonly version?: number;
  readonly isCopy?: boolean;
  readonly diesMs?: number;
  readonly movesMeanwhile?: boolean;
  readonly isFlooded?: boolean;
  readonly transactions?: true;
}

/** "executed", or the code of the refusal. */
async function outcomeOf(checks: Checks, situation: Situation): Promise<string> {
  const { version = 5, isCopy = false, diesMs = 100, movesMeanwhile = false } = situation;
  let layout = {
    version: 5,
    moved: 4,
    namespaceById: () => ({ transactions: situation.transactions }),
  };
  let nowMs = 0;
  const r = {
    env: { clock: { monotonicMs: () => nowMs } },
    store: { isFlooded: situation.isFlooded === true },
    may: { showRows: !isCopy },
    membership: { layout: () => layout },
    refreshLayout: () => {
      nowMs += 10;
      layout = { ...layout, version };
      return Promise.resolve();
    },
  };
  const message = dataMessage({
    id: 255,
    name: "sample",
    onDiskFull: "nothing-stored",
    ...checks,
    request: wireStruct({ layoutVersion: int(1), namespace: count }),
    response: noFields,
  });
  const [, handler] = new DataGuard(r as never, () => null).serve(message, () => {
    if (movesMeanwhile) layout = { ...layout, version: 6, moved: 6 };
  });
  try {
    await handler([version, 1], { from: parseNodeId("1".repeat(32)), timeoutMs: 1_000, diesMs });
    return "executed";
  } catch (error) {
    if (error instanceof PeerError) return error.code;
    throw error;
  }
}

const LAYOUT_CHECKS = [
  ["key-owners", "stale_layout executed executed executed"],
  ["range-owners", "stale_layout executed executed executed"],
  ["same-version", "stale_layout stale_layout executed executed"],
  ["own-version", "not_ready not_ready executed not_ready"],
] as const;

for (const [layout, outcomes] of LAYOUT_CHECKS) {
  const checks = { layout, showsRows: false };

  test(`${layout}: the outcomes for a sender before a move, after it, level and ahead`, async () => {
    const found = await Promise.all([3, 4, 5, 6].map((version) => outcomeOf(checks, { version })));
    expect(found.join(" ")).toBe(outcomes);
  });

  test(`${layout}: a database that may be a copy refuses only what shows rows`, async () => {
    expect(await outcomeOf(checks, { isCopy: true })).toBe("executed");
    expect(await outcomeOf({ layout, showsRows: true }, { isCopy: true })).toBe("not_ready");
  });
}

test("a namespace with transactions refuses every older layout, even if no shard has moved", async () => {
  for (const layout of ["key-owners", "range-owners"] as const) {
    const outcomes = [4, 5, 6].map((version) =>
      outcomeOf({ layout, showsRows: true }, { version, transactions: true }),
    );
    expect(await Promise.all(outcomes)).toEqual(["stale_layout", "executed", "executed"]);
  }
});

test("a message that expires is refused if it dies while a layout is fetched", async () => {
  for (const layout of ["key-owners", "same-version"] as const) {
    const late = { version: 6, diesMs: 5 };
    expect(await outcomeOf({ layout, showsRows: false }, late)).toBe("executed");
    expect(await outcomeOf({ layout, showsRows: false, expires: true }, late)).toBe("expired");
  }
});

test("a stalled disk that is flooded with writes refuses only messages that change rows", async () => {
  const checks = { layout: "key-owners", showsRows: true } as const;
  expect(await outcomeOf(checks, { isFlooded: true })).toBe("executed");
  expect(await outcomeOf({ ...checks, expires: true }, { isFlooded: true })).toBe("overloaded");
});

test("a recheck refuses the response if a shard has moved while the handler ran", async () => {
  const checks = { layout: "range-owners", showsRows: true } as const;
  expect(await outcomeOf(checks, { movesMeanwhile: true })).toBe("executed");
  expect(await outcomeOf({ ...checks, recheck: true }, { movesMeanwhile: true })).toBe(
    "stale_layout",
  );
});

test("no message declares a check that its kind of layout check would skip", async () => {
  const skipped = (await declaredKinds()).filter(({ layout, showsRows, recheck, expires }) => {
    if (layout === "none") return showsRows || recheck || expires;
    return layout === "in-handler" ? recheck || expires : layout === "key-owners" && recheck;
  });
  expect(skipped.map(({ name }) => name)).toEqual([]);
});
