/**
 * Decides whether a write that has its quorum waits for a copy on a second host. Placement ignores hosts, so a quorum
 * may lie on one. The decision can delay a success, but has no way to turn it into a failure.
 */
import type { NodeId } from "../base/ids.ts";

/** False if the host of either node is unknown. */
export type ShareHost = (a: NodeId, b: NodeId) => boolean;

/** A node that was sent the record, and has yet to respond. */
export interface Awaited {
  readonly node: NodeId;
  /** From then on it counts as unresponsive. */
  readonly silentAtMs: number;
}

export interface HostWait {
  readonly acked: readonly NodeId[];
  readonly awaited: readonly Awaited[];
  readonly shareHost: ShareHost;
  readonly startedMs: number;
  readonly deadlineMs: number;
}

export type HostStep =
  | { readonly action: "succeed" }
  | { readonly action: "wait"; readonly untilMs: number }
  /** The write succeeds if no permitted fallback is left on another host than that of `besides`. */
  | { readonly action: "askFallback"; readonly besides: NodeId };

/** One of the nodes, if there are several and all share a host. A write that asks for one copy gets no more. */
export function soleHostOf(nodes: readonly NodeId[], shareHost: ShareHost): NodeId | null {
  const [first] = nodes;
  if (first === undefined || nodes.length < 2) return null;
  return nodes.every((node) => shareHost(first, node)) ? first : null;
}

/** When the wait ends at the latest. The other half of the time is for the response, which may be forwarded. */
export function hostWaitEndMs(startedMs: number, deadlineMs: number): number {
  return (startedMs + deadlineMs) / 2;
}

/** REQUIRES: the write has its quorum. */
export function nextHostStep(wait: HostWait, nowMs: number): HostStep {
  const sole = soleHostOf(wait.acked, wait.shareHost);
  const endMs = hostWaitEndMs(wait.startedMs, wait.deadlineMs);
  if (sole === null || nowMs >= endMs) return { action: "succeed" };
  const elsewhere = wait.awaited.filter(({ node }) => !wait.shareHost(sole, node));
  const untilMs = Math.min(endMs, Math.max(...elsewhere.map(({ silentAtMs }) => silentAtMs)));
  return untilMs > nowMs ? { action: "wait", untilMs } : { action: "askFallback", besides: sole };
}
