/** `--allow-loss`, without which an import or export that loses something exits with 1. */
import { usageError } from "../../program/platform/errors.ts";
import { valueFlag } from "../kit/arguments.ts";

export function allowLossArg(kinds: readonly string[]) {
  return {
    "allow-loss": valueFlag("KIND,...", `Exit with 0 despite these losses: ${kinds.join(", ")}`),
  } as const;
}

/** @throws CliError (usage) */
export function allowedLosses<Kind extends string>(
  given: string | undefined,
  kinds: readonly Kind[],
): ReadonlySet<Kind> {
  const names = given?.split(",").map((name) => name.trim()) ?? [];
  const unknown = names.find((name) => !kinds.some((kind) => kind === name));
  if (unknown !== undefined) {
    throw usageError(
      `Cannot use --allow-loss ${JSON.stringify(unknown)}, want some of ${kinds.join(", ")}`,
    );
  }
  return new Set(kinds.filter((kind) => names.includes(kind)));
}

/** Empty if every loss is allowed, or else a line with the flag that would allow them all. */
export function lossAdvice(found: ReadonlySet<string>, allowed: ReadonlySet<string>): string {
  if (found.isSubsetOf(allowed)) return "";
  const kinds = [...allowed.union(found)].join(",");
  return `The copy loses what is reported above. To accept that, give --allow-loss ${kinds}\n`;
}
