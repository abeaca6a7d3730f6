/** A namespace's partition key rule is part of its id (base/partition-key.ts), and so is fixed at creation. */
import {
  PARTITION_KEY_DELIMITERS,
  PARTITION_KEY_DEPTH_MAX,
  type PartitionKeyRule,
  partitionKeyRuleOf,
  RULED_IDS_FROM,
} from "../base/partition-key.ts";
import type { LayoutDocument, NamespaceEntry } from "./layout.ts";

export function isDelimiter(text: string): boolean {
  return text.length === 1 && PARTITION_KEY_DELIMITERS.includes(text);
}

/** Returns an error message, or null for a valid rule. */
export function checkRule({ delimiter, depth }: PartitionKeyRule): string | null {
  if (!isDelimiter(delimiter)) {
    return `The delimiter of a partition key must be one of ${PARTITION_KEY_DELIMITERS}`;
  }
  if (Number.isInteger(depth) && depth >= 1 && depth <= PARTITION_KEY_DEPTH_MAX) return null;
  return `The depth of a partition key must be 1 to ${PARTITION_KEY_DEPTH_MAX}, not ${depth}`;
}

export function isSameRule(a: PartitionKeyRule | null, b: PartitionKeyRule | null): boolean {
  return a?.delimiter === b?.delimiter && a?.depth === b?.depth;
}

/** `none`, or `delimiter ":", depth 2`. */
export function ruleText(rule: PartitionKeyRule | null): string {
  if (rule === null) return "none";
  return `delimiter ${JSON.stringify(rule.delimiter)}, depth ${rule.depth}`;
}

/** Why a namespace cannot get another rule, for its user. */
export function ruleIsFixed({ id, name }: NamespaceEntry): string {
  return (
    `The partition key of namespace ${name} is fixed: ${ruleText(partitionKeyRuleOf(id))}. ` +
    "For another one, create a new namespace, and restore a cluster backup into it with --into"
  );
}

/** True from the first namespace with a rule on, also after it is deleted: its rows may outlive it. */
export function hasUsedPartitionKeys(document: Pick<LayoutDocument, "nextNamespaceId">): boolean {
  return document.nextNamespaceId > RULED_IDS_FROM;
}
