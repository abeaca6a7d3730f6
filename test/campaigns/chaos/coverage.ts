/** How often each special kind of request was made with success. A run proves nothing about a kind that never was. */
import type { History, Operation } from "./history.ts";

export type Coverage = Readonly<Record<string, number>>;

export function coverageOf({
  operations,
  listings,
}: Pick<History, "operations" | "listings">): Coverage {
  const succeeded = operations.filter(({ outcome }) => outcome === "ok");
  const count = (wanted: (operation: Operation) => boolean) => succeeded.filter(wanted).length;
  return {
    "batched gets": count(({ via, kind }) => via === "batch" && kind === "get"),
    "batched writes": count(({ via, kind }) => via === "batch" && kind !== "get"),
    "large puts": count(({ group, kind }) => group === "large" && kind === "put"),
    "cached gets": count(({ via }) => via === "cached"),
    "lists at one": listings.filter(({ names }) => names.length > 0).length,
  };
}

export function uncovered(coverage: Coverage): string[] {
  return Object.keys(coverage).filter((kind) => coverage[kind] === 0);
}
