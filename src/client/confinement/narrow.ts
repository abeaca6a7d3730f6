/** Checks the options of GyreClient.with. */
import { cannotUse, checkString, fieldsOf } from "../contract/checks.ts";
import { type Known, refuseUnknown } from "../contract/known-options.ts";
import { refusePartialPrefix } from "../contract/ranges.ts";
import type { WithOptions } from "../contract/with-options.ts";
import { type Bounds, checkReachable } from "./guard.ts";

const OPTIONS: Known<WithOptions> = { namespace: true, prefix: true };

/**
 * What a template makes of an id that is missing, or not awaited. All callers without an id would share such a prefix.
 * It may be part of a longer name, as in `dev-null`.
 */
const MISSING_ID = /(?<![\p{L}\p{N}_.-])(undefined|null|NaN)(?![\p{L}\p{N}_.-])|\[object /u;

/** The result reaches nothing that `outer` does not. @throws TypeError */
export function narrow(outer: Bounds, options: WithOptions): Bounds {
  fieldsOf(options, '{ prefix: "tenant:7:" }');
  refuseUnknown("with", options, OPTIONS);
  const namespace = optionOf(options, "namespace");
  const prefix = optionOf(options, "prefix");
  if (!(namespace || prefix)) throw cannotUse("with() without a prefix or a namespace");
  if (namespace) checkReachable(outer, namespace);
  refusePartialPrefix(prefix);
  if (/\p{Surrogate}/u.test(prefix))
    throw cannotUse("a prefix with a lone surrogate: it has no UTF-8 form");
  const [missing] = MISSING_ID.exec(prefix) ?? [];
  if (missing)
    throw cannotUse(`a prefix with "${missing}" in it: the id that it was made of is missing`);
  return {
    namespace: namespace || outer.namespace,
    prefix: outer.prefix + prefix,
    isNamespaceFixed: namespace !== "" || outer.isNamespaceFixed === true,
  };
}

/** Empty if it is left out. One that is undefined or empty would confine nothing, and is refused. */
function optionOf(options: WithOptions, name: keyof WithOptions): string {
  if (!(name in options)) return "";
  const value = options[name];
  checkString(name, value);
  if (!value) throw cannotUse(`an empty ${name} in with()`);
  return value;
}
