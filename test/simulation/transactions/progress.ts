/** After healing, the nodes alone finish or abort what was left, and competing transactions commit. */
import { hasIntent, isPending } from "../../../src/core/intents/pending-rows.ts";
import { decodeRecord } from "../../../src/core/records/record-codec.ts";
import { fullOfReceiptsMs } from "../late/full-ledgers.ts";
import type { World } from "../world.ts";
import type { OnEnd, TransactionClients } from "./transaction-clients.ts";

const SWEEP_LIMIT_MS = 60_000;
const PROGRESS_LIMIT_MS = 30_000;
const STEP_MS = 100;
const COMPETING_ONE_IN = 4;

type Start = (node: number, onEnd: OnEnd) => void;

/** Waits until no owner has an intent or a decision. No client may send anything meanwhile. */
export async function nothingIsLeft(world: World): Promise<void> {
  if (world.options.kinds?.transactions === undefined) return;
  const endMs = world.nowMs + SWEEP_LIMIT_MS;
  let left = pendingRows(world);
  for (const { what } of left) world.count(`${what} left to the sweepers`);
  while (left.length > 0 && world.nowMs < endMs) {
    await world.clock.run(world.nowMs + STEP_MS);
    left = pendingRows(world);
  }
  for (const { what, where } of left.slice(0, 1)) {
    world.violate(
      "nothing-left",
      `after ${SWEEP_LIMIT_MS} ms without clients ${where} still has its ${what}`,
    );
  }
}

function pendingRows(
  world: World,
): { readonly what: "intent" | "decision"; readonly where: string }[] {
  return [...world.kinds.atomic.keys()].flatMap((key) =>
    key.owners.flatMap((owner) => {
      const node = world.node(owner);
      // A corrupt row is checked once it has been repaired.
      const isReadable = node.part === "here" && !world.ledger.rotten.has(`${owner}/${key.name}`);
      const row = isReadable ? node.rowOf(key) : undefined;
      const record = row === undefined ? null : decodeRecord(row.head, row.body);
      if (record === null || !isPending(record)) return [];
      const what = hasIntent(record) ? "intent" : "decision";
      return [{ what, where: `${key.name} at node ${owner}` } as const];
    }),
  );
}

/** A client reads all keys. Then one or two write them all, at different nodes and in different orders. */
export async function transactionsSucceed(
  world: World,
  clients: TransactionClients,
): Promise<void> {
  const nodes = world.present.map(({ index }) => index);
  const keys = [...world.kinds.atomic.keys()];
  await succeedAt(world, "read of all keys", nodes.slice(0, 1), (node, onEnd) =>
    clients.read(keys, node, onEnd),
  );
  // Waiting out the documented refusals keeps the demand that every writer succeeds.
  const fullMs = fullOfReceiptsMs(world);
  const writers = world.options.seed % COMPETING_ONE_IN === 0 ? 2 : 1;
  const write: Start = (node, onEnd) => {
    const retries = { headers: {}, issuedMs: null, attemptsMax: 1 };
    clients.start({ parts: clients.writeAll(), node, retries, onEnd });
  };
  await succeedAt(world, "transaction", nodes.slice(-writers), write, fullMs);
}

/** Repeats the operation at each node until it has succeeded there. Keys may be `overloaded` for `fullMs`. */
async function succeedAt(
  world: World,
  what: string,
  nodes: readonly number[],
  start: Start,
  fullMs = 0,
): Promise<void> {
  const endMs = world.nowMs + PROGRESS_LIMIT_MS;
  const waiting = new Set(nodes);
  const lastCodes = new Map<number, string | undefined>();
  const tryAt = (node: number): void =>
    start(node, ({ result }, reply) => {
      lastCodes.set(node, reply?.problem.code);
      if (result?.status === "ok") waiting.delete(node);
      else if (world.nowMs < endMs) world.clock.after(STEP_MS, () => tryAt(node));
    });
  for (const node of nodes) tryAt(node);
  while (waiting.size > 0 && world.nowMs < endMs) await world.clock.run(world.nowMs + STEP_MS);
  if (waiting.size === 0) return;
  if (fullMs > 0 && [...waiting].every((node) => lastCodes.get(node) === "overloaded")) {
    world.excuse("receipts from a clock that was ahead", what);
    await world.clock.run(world.nowMs + fullMs);
    return await succeedAt(world, what, [...waiting], start);
  }
  world.violate(
    "liveness",
    `no ${what} succeeds at node ${[...waiting].join(" or ")} within ${PROGRESS_LIMIT_MS} ms`,
  );
}
