/** Namespaces with their settings and usage: all of them as a table, or one with a line for each fact. */

import { ruleText } from "../../core/layout/namespace-partition-key.ts";
import { quotaUse } from "../../core/text/quota-use.ts";
import type { NamespaceView, UsageView } from "../../program/remote/views.ts";
import { humanBytes, table, WIDTH_MAX } from "../../program/text/output.ts";
import { kindColumn, policyText } from "./namespace-settings.ts";
import { rateText, totalOf } from "./usage.ts";

type Shown = NamespaceView & { readonly usage?: UsageView };

interface Column {
  readonly title: string;
  /** Undefined if the namespace has none. A column that no namespace has is left out. */
  readonly cell: (namespace: Shown) => string | undefined;
  /** What `namespace show` adds. */
  readonly detail?: (usage: UsageView) => string;
}

const REFUSAL_NAMES = {
  rateLimited: "for the rate limit",
  quotaExceeded: "for the quota",
  overloaded: "for overload",
} as const;

const sizeText = ({ complete }: UsageView, size: string | number): string =>
  `${complete ? "" : ">= "}${size}`;

/** The most important first, because a table loses its last columns. */
const COLUMNS: readonly Column[] = [
  { title: "NAME", cell: ({ name }) => name },
  { title: "STATE", cell: ({ restoring }) => restoring && "closed for a restore" },
  { title: "KEYS", cell: ({ usage }) => usage && sizeText(usage, usage.keys) },
  { title: "SIZE", cell: ({ usage }) => usage && sizeText(usage, humanBytes(usage.bytes)) },
  { title: "QUOTA", cell: quotaText },
  {
    title: "EXPIRED",
    cell: ({ usage }) =>
      usage?.expiredBytes ? sizeText(usage, humanBytes(usage.expiredBytes)) : undefined,
    detail: () => "still on the disks, and not part of the size",
  },
  {
    title: "REQUESTS/S",
    cell: ({ usage }) => usage && rateText(totalOf(usage.requestsPerSecond)),
    detail: ({ requestsPerSecond }) => ratesText(requestsPerSecond, {}),
  },
  {
    title: "REFUSED/S",
    cell: ({ usage }) => usage && rateText(totalOf(usage.refusalsPerSecond)),
    detail: ({ refusalsPerSecond }) => ratesText(refusalsPerSecond, REFUSAL_NAMES),
  },
  { title: "KIND", cell: kindColumn },
  { title: "POLICY", cell: policyText },
  { title: "LIMITS", cell: limitsText },
  { title: "PARTITION KEY", cell: ({ partitionKey }) => partitionKey && ruleText(partitionKey) },
  { title: "CONFLICT", cell: ({ conflict }) => conflict },
  { title: "CONSISTENCY", cell: ({ consistency }) => consistency },
  { title: "STRICT", cell: ({ strict }) => String(strict) },
  { title: "TTL", cell: ({ defaultTtlSeconds: ttl }) => (ttl === 0 ? "none" : `${ttl} s`) },
  { title: "LARGEST VALUE", cell: ({ valueBytesMax }) => humanBytes(valueBytesMax) },
  { title: "MAX AGE", cell: ({ maxAgeSeconds: age }) => (age === null ? "none" : `${age} s`) },
];

/** Unless `isWide`, it has only the columns that fit, and `isCut` says whether some did not. */
export function namespaceTable(
  namespaces: readonly Shown[],
  isWide: boolean,
): { readonly text: string; readonly isCut: boolean } {
  const present = COLUMNS.filter(({ cell }) => namespaces.some((each) => cell(each) !== undefined));
  for (let count = present.length; ; count--) {
    const columns = present.slice(0, count);
    const text = table(
      columns.map(({ title }) => title),
      namespaces.map((each) => columns.map(({ cell }) => cell(each) ?? "-")),
    );
    if (isWide || text.split("\n").every((line) => line.length <= WIDTH_MAX))
      return { text, isCut: count < present.length };
  }
}

export function namespaceFacts(namespace: Shown): string {
  const rows = COLUMNS.flatMap(({ title, cell, detail }) => {
    const text = cell(namespace);
    const more = namespace.usage && detail?.(namespace.usage);
    return text === undefined ? [] : [[title, more ? `${text} (${more})` : text]];
  });
  return table(rows[0] ?? [], rows.slice(1));
}

/** `98% of 1.0 MiB, NEAR` */
function quotaText({ bytesMax, usage }: Shown): string | undefined {
  if (bytesMax === null) return undefined;
  if (usage === undefined) return humanBytes(bytesMax);
  const { state, percent } = quotaUse(usage.bytes, bytesMax);
  return `${percent} of ${humanBytes(bytesMax)}${state === "within" ? "" : `, ${state.toUpperCase()}`}`;
}

/** `500/s per node, protected` */
function limitsText(view: NamespaceView): string | undefined {
  const { requestsPerSecondPerNode: perSecond } = view;
  const limits = [
    ...(perSecond === null ? [] : [`${perSecond}/s per node`]),
    ...(view.protected === true ? ["protected"] : []),
    ...(view.auditWrites === true ? ["writes audited"] : []),
  ];
  return limits.join(", ") || undefined;
}

/** `12 reads, 3 writes`, or "" if all are 0. */
function ratesText(
  rates: Readonly<Record<string, number>>,
  names: Readonly<Record<string, string>>,
): string {
  return Object.entries(rates)
    .filter(([, rate]) => rate > 0)
    .map(([field, rate]) => `${rateText(rate)} ${names[field] ?? field}`)
    .join(", ");
}
