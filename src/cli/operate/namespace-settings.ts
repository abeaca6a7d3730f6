/** Namespace settings as flags, as a PUT body and as text. Flags are the API's names with dashes. */

import { PARTITION_KEY_DEPTH_MAX, type PartitionKeyRule } from "../../core/base/partition-key.ts";
import { KIND_NAMES, type KindName } from "../../core/layout/namespace-kind.ts";
import { isDelimiter } from "../../core/layout/namespace-partition-key.ts";
import { usageError } from "../../program/platform/errors.ts";
import type { NamespaceView } from "../../program/remote/views.ts";
import { parseTtl, TTL_FORMS } from "../../program/text/expiry.ts";
import { parsePlacement, placementText } from "../../program/text/placement.ts";
import { type FlagsOf, valueFlag } from "../kit/arguments.ts";
import { CONFLICT_ARG, CONSISTENCY_ARG } from "../kit/flags.ts";

export const POLICY_ARG = {
  policy: valueFlag(
    "POLICY",
    "Placement policy, fixed at creation: n=3, or by region as eu=2,us=1",
  ),
} as const;

/** What is fixed at creation. */
export const FIXED_ARGS = {
  kind: {
    type: "enum",
    options: [...KIND_NAMES] as KindName[],
    valueHint: "KIND",
    description:
      "Fixed at creation: plain (default), atomic for locks and exact numbers, or counters",
  },
  "window-seconds": valueFlag(
    "SECONDS",
    "For counters: the window after which each begins at 0, fixed at creation",
  ),
  "partition-key-delimiter": valueFlag(
    "MARK",
    "Keep keys that begin alike on the same replicas: the mark between their parts, such as : or /. Fixed at creation",
  ),
  "partition-key-depth": valueFlag(
    "COUNT",
    `How many parts form the partition key, 1 to ${PARTITION_KEY_DEPTH_MAX}: 2 makes it user:42: in user:42:cart`,
  ),
  ...POLICY_ARG,
} as const;

const TRUE_OR_FALSE = {
  type: "enum",
  options: ["true", "false"] as ("true" | "false")[],
  valueHint: "true|false",
} as const;

const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

export const SETTING_ARGS = {
  conflict: {
    ...CONFLICT_ARG.conflict,
    description: "Which of several concurrent values reads return by default",
  },
  consistency: {
    ...CONSISTENCY_ARG.consistency,
    description: "How many replicas take part in a request by default",
  },
  "default-ttl-seconds": valueFlag(
    "DURATION",
    `TTL of values that are put without an expiry: ${TTL_FORMS}; 0 for none`,
  ),
  "value-bytes-max": valueFlag(
    "SIZE",
    "Largest single value, such as 100KiB; at most 25MiB. For the whole namespace, see --bytes-max",
  ),
  "max-age-seconds": valueFlag(
    "SECONDS",
    "How long browsers and proxies may cache a value; none disables caching",
  ),
  strict: {
    ...TRUE_OR_FALSE,
    description: "Whether quorums count only a key's own replicas, never fallbacks",
  },
  transactions: {
    ...TRUE_OR_FALSE,
    description: "Not needed: every atomic namespace has transactions",
  },
  "bytes-max": valueFlag(
    "SIZE",
    "Quota for all keys and values together, such as 10GiB: above it, writes that add data are refused; none for no quota",
  ),
  "requests-per-second-per-node": valueFlag("COUNT", "Rate limit on each node; none for no limit"),
  protected: { ...TRUE_OR_FALSE, description: "Whether deleting the namespace is refused" },
  "audit-writes": {
    ...TRUE_OR_FALSE,
    description: "Whether the key and the token's id of each write are logged",
  },
} as const;

type SettingFlags = FlagsOf<typeof FIXED_ARGS & typeof SETTING_ARGS>;

/** The PUT body, with only the given settings. The server checks the limits. @throws CliError (usage) */
export function bodyOf(flags: SettingFlags): Readonly<Record<string, unknown>> {
  const orNone = (flag: keyof SettingFlags, parse = parseNumber) =>
    flags[flag] === "none" ? null : parse(flag, flags[flag], " or none");
  const isTrue = (given: string | undefined) =>
    given === undefined ? undefined : given === "true";
  const body = {
    kind: flags.kind,
    windowSeconds: parseNumber("window-seconds", flags["window-seconds"]),
    partitionKey: parseRule(flags),
    policy: parsePolicy(flags.policy),
    conflict: flags.conflict,
    consistency: flags.consistency,
    defaultTtlSeconds: parseTtl(flags["default-ttl-seconds"], "--default-ttl-seconds"),
    valueBytesMax: parseSize("value-bytes-max", flags["value-bytes-max"]),
    maxAgeSeconds: orNone("max-age-seconds"),
    strict: isTrue(flags.strict),
    transactions: isTrue(flags.transactions),
    bytesMax: orNone("bytes-max", parseSize),
    requestsPerSecondPerNode: orNone("requests-per-second-per-node"),
    protected: isTrue(flags.protected),
    auditWrites: isTrue(flags["audit-writes"]),
  };
  return Object.fromEntries(Object.entries(body).filter(([, value]) => value !== undefined));
}

/** The depth has no default: with `user:42:cart`, 1 would put all users on the same replicas, for good. */
export function parseRule(flags: SettingFlags): PartitionKeyRule | undefined {
  const { "partition-key-delimiter": delimiter, "partition-key-depth": given } = flags;
  if (delimiter === undefined && given === undefined) return undefined;
  if (delimiter === undefined || given === undefined) {
    throw usageError(
      "Give both --partition-key-delimiter and --partition-key-depth: with : and 2, the partition key of user:42:cart is user:42:",
    );
  }
  if (!isDelimiter(delimiter)) {
    throw usageError(
      `Cannot use --partition-key-delimiter ${JSON.stringify(delimiter)}, want one ASCII punctuation mark, such as : or /`,
    );
  }
  const depth = /^\d+$/.test(given) ? Number(given) : 0;
  if (depth < 1 || depth > PARTITION_KEY_DEPTH_MAX) {
    throw usageError(
      `Cannot use --partition-key-depth ${JSON.stringify(given)}, want 1 to ${PARTITION_KEY_DEPTH_MAX}`,
    );
  }
  return { delimiter, depth };
}

/** Accepts a placement (`n=3`, `eu=2,us=1`). Anything else names an existing policy. */
function parsePolicy(given: string | undefined): unknown {
  if (given === undefined) return undefined;
  if (!given.includes("=") && !/^\d*$/.test(given)) return given;
  return parsePlacement("--policy", given);
}

function parseNumber(flag: string, given: string | undefined, or = ""): number | undefined {
  if (given === undefined) return undefined;
  if (/^\d{1,15}(\.\d{1,20})?$/.test(given)) return Number(given);
  throw usageError(`Cannot use --${flag} ${JSON.stringify(given)}, want a number${or}`);
}

function parseSize(flag: string, given: string | undefined, or = ""): number | undefined {
  if (given === undefined) return undefined;
  const [, amount, unit = "B"] = /^(\d{1,16}(?:\.\d{1,3})?) ?(\D+)?$/.exec(given) ?? [];
  const power = BYTE_UNITS.indexOf(unit);
  if (amount !== undefined && power >= 0) return Math.round(Number(amount) * 1024 ** power);
  throw usageError(
    `Cannot use --${flag} ${JSON.stringify(given)}, want bytes, a size in ${BYTE_UNITS.slice(1).join(", ")}${or}`,
  );
}

/** `atomic`, or `counters (60 s)`. */
export function kindColumn({ kind, windowSeconds }: NamespaceView): string {
  return windowSeconds === undefined ? kind : `${kind} (${windowSeconds} s)`;
}

/** `eu=2,us=1`, or `default (n=3)` if name and placement differ: a policy keeps its name when it changes. */
export function policyText({
  policy,
  placement,
}: Pick<NamespaceView, "policy" | "placement">): string {
  if (placement === null) return policy;
  const text = placementText(placement);
  return text === policy ? policy : `${policy} (${text})`;
}
