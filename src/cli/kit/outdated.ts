/** Describes the nodes that run on an outdated database, for `status`, `doctor` and `cluster accept-gaps`. */

import { counted } from "../../core/base/counted.ts";
import { outdatedAdvice } from "../../core/text/outdated-advice.ts";
import type { NodeView } from "../../program/remote/views.ts";
import { nameOf } from "./links.ts";

export interface OutdatedNote {
  readonly problem: string;
  /** Ends with a colon, because `cluster accept-gaps` follows it. */
  readonly advice: string;
}

export function outdatedNotes(nodes: readonly NodeView[]): OutdatedNote[] {
  return nodes.flatMap((node) => {
    const { outdated } = node;
    if (outdated === undefined) return [];
    const problem =
      `Node ${nameOf(node)} runs on an outdated database. It may lack writes to ${counted(outdated.shards, "shard")} ` +
      `that no other owner has, so requests fail in: ${outdated.namespaces.join(", ")}`;
    return { problem, advice: outdatedAdvice(outdated) };
  });
}

export function outdatedLines(nodes: readonly NodeView[]): string[] {
  return outdatedNotes(nodes).flatMap(({ problem, advice }) => [
    problem,
    `  ${advice} \`gyre cluster accept-gaps\``,
  ]);
}
