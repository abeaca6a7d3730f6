/** Parses and prints a placement: a replication factor (`3`, `n=3`), or copies per region (`eu=2,us=1`). */
import { usageError } from "../platform/errors.ts";

/** As in the HTTP API. */
export type Placement =
  { readonly n: number } | { readonly regions: Readonly<Record<string, number>> };

/** `what` names the argument in the message. @throws CliError (usage) */
export function parsePlacement(what: string, given: string): Placement {
  if (/^\d{1,3}$/.test(given)) return { n: Number(given) };
  const pairs = given.split(",").map((pair) => /^([a-z0-9-]+)=(\d{1,3})$/.exec(pair));
  const copies = pairs.map((pair) => [pair?.[1] ?? "", Number(pair?.[2])] as const);
  const names = new Set(copies.map(([name]) => name));
  if (pairs.includes(null) || names.size < copies.length) {
    throw usageError(
      `Cannot use ${what} ${JSON.stringify(given)}, want a number of copies such as n=3, or copies by region such as eu=2,us=1`,
    );
  }
  const [[name, n] = ["", 0]] = copies;
  return name === "n" && copies.length === 1 ? { n } : { regions: Object.fromEntries(copies) };
}

export function placementText(placement: Placement): string {
  const copies = "n" in placement ? { n: placement.n } : placement.regions;
  const text = Object.entries(copies).map(([name, count]) => `${name}=${count}`);
  return text.sort().join(",");
}
