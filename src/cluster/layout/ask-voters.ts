import type { NodeId } from "../../core/base/ids.ts";
import { DiskFullError } from "../../env/disk.ts";
import { DECISION_TIMEOUT_MS } from "../members/cluster-limits.ts";
import { PeerError } from "../peers/wire/peer-channel.ts";
import type { Uses } from "./consensus-parts.ts";

interface Proposing<T> {
  readonly deadlineMs: number;
  readonly decide: () => Promise<T>;
  /** Asks one voter to propose. @throws PeerError; DiskFullError */
  readonly ask: (voter: NodeId, timeoutMs: number) => Promise<T>;
}

/**
 * A voter decides itself. Any other node asks a voter, because fewer proposers conflict less. It tries the
 * nearest voter first, and moves on while the outcome is `unavailable`.
 */
export async function askVoters<T extends { readonly status: string }>(
  { env: { clock }, members, self, layouts }: Uses<"env" | "members" | "self" | "layouts">,
  { deadlineMs, decide, ask }: Proposing<T>,
): Promise<T | Unavailable> {
  const current = layouts.current();
  if (current === undefined) return unavailable("This node has no layout yet");
  if (current.document.voters.includes(self)) return decide();
  const region = current.active.regionOf(self);
  const rank = (node: NodeId): number => {
    const member = members.get(node);
    if (member === undefined || member.state === "down") return 2;
    return member.entry.region === region ? 0 : 1;
  };
  let outcome: T | Unavailable = unavailable("No voter can be reached");
  for (const voter of [...current.document.voters].sort((a, b) => rank(a) - rank(b))) {
    const timeoutMs = deadlineMs - clock.monotonicMs();
    if (timeoutMs <= 0) break;
    try {
      outcome = await ask(voter, Math.min(timeoutMs, DECISION_TIMEOUT_MS / 2));
    } catch (error) {
      // DiskFullError: the voters have decided, but this node cannot store the new layout.
      if (!(error instanceof PeerError || error instanceof DiskFullError)) throw error;
      outcome = unavailable(error.message);
    }
    if (outcome.status !== "unavailable") break;
  }
  return outcome;
}

type Unavailable = { readonly status: "unavailable"; readonly reason: string };

export function unavailable(reason: string): Unavailable {
  return { status: "unavailable", reason };
}
