/**
 * Checks each client response by itself. It must be one that docs/reference/api.md allows, and show only values that
 * were written. Its context must cover no more than it showed. A strict read must reflect every write that a majority
 * had acknowledged before it began.
 */

import { covers } from "../../../src/core/records/context.ts";
import type { Context } from "../../../src/core/records/version.ts";
import type { Op } from "../history.ts";
import { isHintSideTable } from "../holdings.ts";
import { isDoubled, type KeyState, metWeakOwner } from "../key-state.ts";
import type { Ledger } from "../ledger.ts";
import { isSurelyLive } from "../lifetimes.ts";
import { asksMajority, fewestNeeded } from "../ring/owner-sets.ts";
import type { World } from "../world.ts";
import type { Mint } from "./dot-reuse.ts";
import type { Report } from "./report.ts";

export interface ReadResponse {
  readonly status: number;
  /** The writes whose values were shown. */
  readonly values: readonly number[];
  readonly context: Context | null;
  /** What Gyre-Siblings and Gyre-Deleted-Siblings counted. */
  readonly live: number;
  readonly deleted: number;
  /** Owner replicas that answered. */
  readonly acks: number;
}

export function judgeRead(
  ledger: Ledger,
  report: Report,
  op: Op,
  key: KeyState,
  response: ReadResponse,
): void {
  judgeValues(ledger, report, op, key, response.values);
  judgeWholeness(report, op, key, response);
  if (response.context !== null) judgeContext(ledger, report, op, key, response, response.context);
  else if (response.values.length > 0) {
    report("honest-responses", `get ${op.id} of ${key.name} shows a value without a context`);
  }
  const isAbsent = response.status === 404 && response.context === null;
  if (isAbsent && response.acks < fewestNeeded(key, op)) {
    report(
      "honest-responses",
      `get ${op.id} (${op.terms}) of ${key.name} is a 404 confirmed by only ${response.acks} owners`,
    );
  }
  if (op.strict && asksMajority(key, op) && !metWeakOwner(ledger, key, op)) {
    judgeReflected(ledger, report, op, key, response, key.strong.slice(0, op.mark));
  }
}

/** A success must count at least the acks that were requested. A strict request counts owners only. */
export function judgeAcks(
  report: Report,
  op: Op,
  key: KeyState,
  response: { readonly acks: number; readonly fallbacks: number },
): void {
  const counted = response.acks + (op.strict ? 0 : response.fallbacks);
  if (counted >= fewestNeeded(key, op) && !(op.strict && response.fallbacks > 0)) return;
  report(
    "honest-responses",
    `${op.kind} ${op.id} (${op.terms}) succeeded with ${response.acks} owners and ${response.fallbacks} fallbacks`,
  );
}

function judgeValues(
  ledger: Ledger,
  report: Report,
  op: Op,
  key: KeyState,
  values: readonly number[],
): void {
  for (const id of values) {
    const write = ledger.ops[id];
    if (write === undefined || write.key !== key.name || write.kind !== "put") {
      report("phantom", `get ${op.id} of ${key.name} shows a value that nobody put there`);
    } else if (write.status === "fail") {
      report("phantom", `get ${op.id} of ${key.name} shows op ${id}, which had been refused`);
    }
  }
  if (new Set(values).size !== values.length) {
    report("duplicates", `get ${op.id} of ${key.name} shows one value twice`);
  }
}

/** Without a conflict policy a client must see all siblings, because the context lets it replace all of them. */
function judgeWholeness(report: Report, op: Op, key: KeyState, response: ReadResponse): void {
  const { status, values, live } = response;
  const isWhole = status === 300 || (status === 200 && op.terms.includes("conflict=siblings"));
  if (!isWhole || values.length === live) return;
  report(
    "honest-responses",
    `get ${op.id} (${op.terms}) of ${key.name} shows ${values.length} of ${live} siblings`,
  );
}

/** A client may replace everything that the context covers, so each such sibling must be shown or counted. */
function judgeContext(
  ledger: Ledger,
  report: Report,
  op: Op,
  key: KeyState,
  response: ReadResponse,
  context: Context,
): void {
  const spokenOf = new Set(
    ledger
      .maximal(key, context)
      // A restored row may bring back the dot of a reaped tombstone. Covering it replaces nothing (seed 301640).
      .filter((mint) => !isReplaced(key, mint) && !key.forgotten.has(mint))
      .map((mint) => mint.op),
  );
  if (spokenOf.size > response.live + response.deleted) {
    const ids = [...spokenOf].join(" ");
    report(
      "contexts",
      `the context of get ${op.id} of ${key.name} covers ops ${ids}, but counts ${response.live} + ${response.deleted} siblings`,
    );
  }
  for (const id of response.values) {
    const mints = key.mintsOf.get(id) ?? [];
    if (mints.some((mint) => covers(context, mint.dot))) continue;
    report("contexts", `get ${op.id} of ${key.name} shows op ${id}, its context does not`);
  }
}

/** The response must reflect these writes, and show nothing that they replaced. */
export function judgeReflected(
  ledger: Ledger,
  report: Report,
  op: Op,
  key: KeyState,
  response: ReadResponse,
  writes: readonly Op[],
): void {
  for (const write of writes) {
    // If the write was executed twice, its first attempt may have reached no other node.
    const mints = key.mintsOf.get(write.id) ?? [];
    const { context } = response;
    const isReflected = context !== null && mints.some((mint) => covers(context, mint.dot));
    if (!isReflected && !ledger.mayBeReaped(key, write.id)) {
      report(
        "strict-reads",
        `get ${op.id} (${op.terms}) of ${key.name} does not reflect op ${write.id}, acknowledged at ${write.endMs} by ${write.acks}`,
      );
    }
    for (const id of response.values) {
      // A write that was executed twice may reappear beside or after the write that replaced its first attempt.
      if (write.past?.has(id) !== true || isDoubled(key, id) || isDoubled(key, write.id)) continue;
      report(
        "strict-reads",
        `get ${op.id} of ${key.name} shows op ${id}, which op ${write.id} had replaced`,
      );
    }
  }
}

/** The read behind a sloppy condition may count a fallback, and so miss what the owners hold. */
function mayHaveCountedFallback(world: World, key: KeyState, op: Op): boolean {
  const mayHave = !op.strict && key.holdings.some(({ sideTable }) => isHintSideTable(sideTable));
  if (mayHave) world.excuse("sloppy condition", op.id);
  return mayHave;
}

/** `If-Match` must fail if a majority had acknowledged a replacement of the tagged value before the request began. */
export function judgeMatch(world: World, op: Op, key: KeyState): void {
  if (metWeakOwner(world.ledger, key, op) || mayHaveCountedFallback(world, key, op)) return;
  for (const write of key.strong.slice(0, op.mark)) {
    for (const id of op.matched) {
      if (write.past?.has(id) !== true || isDoubled(key, id) || isDoubled(key, write.id)) continue;
      world.violate(
        "preconditions",
        `op ${op.id} of ${key.name} took op ${id} for the current value, which op ${write.id} had replaced before`,
      );
    }
  }
}

/**
 * True if any durable write replaces the dot. An old row merged with newer ones may cover a replaced dot without
 * covering the write that replaced it.
 */
function isReplaced(key: KeyState, mint: Mint): boolean {
  for (const other of key.dots.mints) if (other.durable && other.past.has(mint.op)) return true;
  return false;
}

/** A put's context may cover only the put itself and what its client had seen. */
export function judgeWriteContext(report: Report, op: Op, key: KeyState, context: Context): void {
  for (const mint of key.dots.covered(context)) {
    if (mint.op === op.id || op.past?.has(mint.op) === true || isReplaced(key, mint)) continue;
    report(
      "contexts",
      `the response to op ${op.id} of ${key.name} has a context over op ${mint.op}, which its client has not seen`,
    );
  }
}

const STATUSES: Readonly<Record<string, readonly number[]>> = {
  put: [204, 409, 412, 503, 507],
  delete: [204, 409, 412, 503, 507],
  get: [200, 300, 404, 503],
  list: [200, 503],
};

export function judgeStatus(report: Report, kind: string, status: number, what: string): void {
  if (STATUSES[kind]?.includes(status) === true) return;
  report("honest-responses", `${what} got the status ${status}`);
}

/** `If-None-Match: *` must fail on a key that has had a value since before the request began. */
export function judgeCreation(world: World, op: Op, key: KeyState): void {
  if (metWeakOwner(world.ledger, key, op) || mayHaveCountedFallback(world, key, op)) return;
  for (const write of key.strong.slice(0, op.mark)) {
    if (!isAlive(world, key, write, op)) continue;
    world.violate(
      "preconditions",
      `op ${op.id} created ${key.name}, where a majority held op ${write.id} before it began`,
    );
  }
}

/**
 * True if `op` must see a value because of this put: the put has not expired, and it replaces every other write that
 * deletes the key or may have expired. REQUIRES: `op` has ended.
 */
export function isAlive(world: World, key: KeyState, put: Op, op: Op): boolean {
  const isMortal = (write: Op): boolean =>
    write.kind === "delete" ? write.status !== "fail" : !isSurelyLive(world, write, op);
  if (put.kind !== "put" || isMortal(put) || isDoubled(key, put.id)) return false;
  return world.ledger.ops.every((other) => {
    if (other.key !== key.name || other.id === op.id || !isMortal(other)) return true;
    return put.past?.has(other.id) === true && !isDoubled(key, other.id);
  });
}
