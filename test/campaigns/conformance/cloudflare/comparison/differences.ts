/** The accepted differences from Miniflare. docs/reference/cloudflare.md tells users about them. */
import { isDeepStrictEqual } from "node:util";
import { AFTER_BOM } from "./generate.ts";
import { type Operation, type Outcome, PAGES_MAX, type Page } from "./perform.ts";

interface Difference {
  readonly reason: string;
  /** Gyre's outcome with only this difference undone, so that the rest is still compared. Undefined if it does not apply. */
  undo(operation: Operation, gyre: Outcome, miniflare: Outcome): Outcome | undefined;
}

type Entry = readonly [key: string, value: unknown];

/** Changes the result of a read of several keys. */
function withEntries(
  { result }: Outcome,
  change: (entries: Entry[]) => Entry[],
): Outcome | undefined {
  const entries = (result as { map?: Entry[] } | null | undefined)?.map;
  return Array.isArray(entries) ? { result: { map: change(entries) } } : undefined;
}

/** Replaces a piece of JSON in the result of a read of several keys. */
function replaced(outcome: Outcome, piece: string, by: string): Outcome | undefined {
  return withEntries(outcome, (all) => JSON.parse(JSON.stringify(all).replaceAll(piece, by)));
}

const BULK_400 = "KV GET_BULK failed: 400";
const BULK_414 = "KV GET_BULK failed: 414";

const DIFFERENCES: readonly Difference[] = [
  {
    reason:
      "A full last page has a cursor to an empty one: looking ahead would cost another scan of the ring.",
    undo(operation, gyre, miniflare) {
      if (operation.op !== "list" || gyre.error || miniflare.error) return undefined;
      const pages = gyre.result as Page[];
      const { length } = miniflare.result as Page[];
      const { cursor: _, ...last } = pages[length - 1] ?? { keys: [], cursor: undefined };
      const isFull = last.keys.length === Math.trunc(Number(operation.options["limit"]));
      const empty =
        length < PAGES_MAX ? [{ keys: [], list_complete: true, cacheStatus: null }] : [];
      if (!isFull || !isDeepStrictEqual(pages.slice(length), empty)) return undefined;
      return { result: [...pages.slice(0, length - 1), { ...last, list_complete: true }] };
    },
  },
  {
    reason: "Gyre refuses a cursor that it did not issue. Miniflare lists from an arbitrary key.",
    undo(operation, gyre, miniflare) {
      const isForged = operation.op === "list" && operation.options["cursor"] && !miniflare.error;
      return isForged && gyre.error === "KV GET failed: 400" ? miniflare : undefined;
    },
  },
  {
    reason:
      "Gyre checks the length of all keys before it reads one, so of two faults it may report the other.",
    undo: (_, gyre, miniflare) =>
      gyre.error === BULK_414 && miniflare.error === BULK_400 ? miniflare : undefined,
  },
  {
    reason: "Of too long metadata and a wrong expiry, the binding reports the metadata.",
    undo(operation, gyre, miniflare) {
      if (operation.op !== "put" || gyre.error !== "KV PUT failed: 413") return undefined;
      const isLong = new Blob([JSON.stringify(Object(operation.options).metadata)]).size > 1024;
      return isLong && miniflare.error === "KV PUT failed: 400" ? miniflare : undefined;
    },
  },
  {
    reason: "Miniflare lists nothing under a prefix that contains U+0000.",
    undo(operation, gyre) {
      const prefix = operation.op === "list" ? String(operation.options["prefix"]) : "";
      if (!prefix.includes("\0") || gyre.error) return undefined;
      const keys = (gyre.result as Page[]).flatMap((page) => page.keys);
      if (!keys.every((key) => String(Object(key).name).startsWith(prefix))) return undefined;
      return { result: [{ keys: [], list_complete: true, cacheStatus: null }] };
    },
  },
  {
    reason: "In a read of several keys, Miniflare loses the key __proto__.",
    undo: (_, gyre) => withEntries(gyre, (all) => all.filter(([key]) => key !== "__proto__")),
  },
  {
    reason: "In a read of several keys, workerd loses those that are array indexes, such as 7.",
    undo: (_, gyre) => withEntries(gyre, (all) => all.filter(([key]) => !/^\d+$/.test(key))),
  },
  {
    reason:
      "In a read of several keys, Miniflare loses the entry of a JSON null, and its metadata.",
    undo: ({ op }, gyre) =>
      op === "getWithMetadata"
        ? withEntries(gyre, (all) =>
            all.map(([key, entry]) => [key, Object(entry).value === null ? null : entry]),
          )
        : undefined,
  },
  {
    reason: "In a read of several keys, Miniflare turns 1e400 into null.",
    undo: (_, gyre) => replaced(gyre, '{"number":"Infinity"}', "null"),
  },
  {
    reason:
      "In a read of several keys, Miniflare drops a byte order mark, and so accepts JSON after one.",
    undo(_, gyre, miniflare) {
      if (gyre.error !== BULK_400)
        return replaced(gyre, `\ufeff\\"${AFTER_BOM}`, `\\"${AFTER_BOM}`);
      return JSON.stringify(miniflare).includes(`"${AFTER_BOM}"`) ? miniflare : undefined;
    },
  },
];

/** The reasons that together account for all that differs, or null if something is left. */
export function explain(operation: Operation, gyre: Outcome, miniflare: Outcome): string[] | null {
  const reasons: string[] = [];
  let outcome = gyre;
  for (const { reason, undo } of DIFFERENCES) {
    if (isDeepStrictEqual(outcome, miniflare)) break;
    const undone = undo(operation, outcome, miniflare) ?? outcome;
    if (!isDeepStrictEqual(undone, outcome)) reasons.push(reason);
    outcome = undone;
  }
  return isDeepStrictEqual(outcome, miniflare) ? reasons : null;
}
