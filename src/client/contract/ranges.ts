/** Checks the prefix and bounds that select keys. All throw TypeError. */

import { isPartialPrefix } from "../../core/base/partial-prefix.ts";
import { cannotUse, checkString } from "./checks.ts";
import type { CountOptions } from "./types.ts";

/** `otherwise` continues the advice. The message quotes no prefix, because keys may be private. */
export function refusePartialPrefix(prefix: string, otherwise = ""): void {
  if (isPartialPrefix(prefix))
    throw cannotUse(
      `a prefix that ends in a letter or digit, because "user:4" also selects "user:42": end it with a separator, such as ":"${otherwise}`,
    );
}

/** An empty bound, or one outside the prefix, would select all keys of the prefix or none. */
export function checkBounds(user: string, range: CountOptions): void {
  for (const name of ["start", "end"] as const) {
    const bound = range[name];
    if (bound === undefined) continue;
    checkString(name, bound);
    if (bound === "") throw cannotUse(`an empty ${name} with ${user}: for no bound, leave it out`);
    if (!bound.startsWith(range.prefix ?? ""))
      throw cannotUse(
        `this ${name} with ${user}: want a whole key that begins with the prefix, as in { prefix: "log:", ${name}: "log:2026" }`,
      );
  }
}
