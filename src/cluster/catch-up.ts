/** Fetches the layouts, settings and tokens that this node missed: after a start or a pause, and before a backup. */

import type { NodeId } from "../core/base/ids.ts";
import { majorityOf } from "../core/layout/consistency.ts";
import { mayHideSettings } from "../core/layout/member-majority.ts";
import { sleep } from "../env/worker.ts";
import type { ClusterParts } from "./cluster-parts.ts";
import type { Membership } from "./members/membership.ts";
import { isSlowPeer, PeerError } from "./peers/wire/peer-channel.ts";

/**
 * How long unresponsive peers are retried. They may just be slow, and a revocation must arrive before the first request
 * is served: a node that gave up at the first failure would accept a token that was revoked while it was away. After
 * this time an isolated node continues with what it has.
 */
const PATIENCE_MS = 10_000;
const PAUSE_MS = 100;
const BEHIND_RETRIES = 10;

/**
 * Waits for a majority of the voters, this node included. A majority has the newest layout and every revocation, while
 * a single peer may have been paused too. `all` includes voters that are believed down. Never rejects.
 */
export function catchUp(parts: ClusterParts, all: boolean): Promise<void> {
  const { self, env } = parts.options;
  const voters = parts.layouts.current()?.document.voters ?? [];
  const isUp = (node: NodeId): boolean => parts.members.get(node)?.state === "up";
  const isDown = (node: NodeId): boolean => !all && parts.members.get(node)?.state === "down";
  const others = voters.filter((node) => node !== self && (all || isUp(node)));
  const endMs = env.clock.monotonicMs() + PATIENCE_MS;
  let missing = majorityOf(voters.length) - (voters.includes(self) ? 1 : 0);
  let left = others.length;
  return new Promise((resolve) => {
    if (left === 0) resolve();
    for (const node of others) {
      // A node that is short of processor time stalls often, and retries beyond the majority would pile up.
      const isWorthAsking = (): boolean =>
        missing > 0 && !isDown(node) && env.clock.monotonicMs() < endMs;
      void fetchMissed(parts, node, isWorthAsking).then((isFetched) => {
        left--;
        if (isFetched) missing--;
        if (missing <= 0 || left === 0) resolve();
      });
    }
  });
}

async function fetchMissed(
  { recovery, settings, tokens, joining, options }: ClusterParts,
  node: NodeId,
  isWorthAsking: () => boolean,
): Promise<boolean> {
  for (;;) {
    try {
      await recovery.fetchFrom(node).catch(unlessOlder);
      await Promise.all([settings.exchange(node), tokens.syncWith(node)]);
      return true;
    } catch (error) {
      const { logger, clock } = options.env;
      logger.debug("news-not-heard", { node, error: String(error) });
      if (!(error instanceof PeerError)) return false;
      // A `--join` seed may know the peer's new address.
      const isSought = error.code === "no_address" && !joining.isDone;
      if (!(isSlowPeer(error) || isSought) || !isWorthAsking()) return false;
      await sleep(clock, PAUSE_MS);
    }
  }
}

/** A `behind` refusal counts as success: the peer has no newer layout. */
function unlessOlder(error: unknown): void {
  if (!(error instanceof PeerError && error.code === "behind")) throw error;
}

/**
 * Brings this node's layout, namespace settings and access tokens up to date, for a backup.
 *
 * Settings are acknowledged by a majority of the storage members, counted by machine, and layouts and revocations by a
 * majority of the voters. Returns the members that did not respond if they could be such a majority, and otherwise
 * none.
 */
export async function syncAll(
  membership: Pick<Membership, "self" | "layout" | "liveness">,
  {
    recovery,
    settings,
    tokens,
    options,
  }: Pick<ClusterParts, "recovery" | "settings" | "tokens" | "options">,
): Promise<readonly NodeId[]> {
  const storage = (): NodeId[] =>
    (membership.layout()?.document.members ?? [])
      .filter(({ role }) => role === "storage")
      .map(({ id }) => id);
  const reached = new Set([membership.self]);
  const asked = storage().filter((id) => !reached.has(id) && membership.liveness(id) !== "down");
  const sync = async (node: NodeId, attemptsLeft: number): Promise<void> => {
    try {
      await recovery.fetchFrom(node);
      await Promise.all([settings.exchange(node), tokens.syncWith(node)]);
      reached.add(node);
    } catch (error) {
      // A layout that was just decided is still on its way to the peer.
      if (attemptsLeft === 0 || !(error instanceof PeerError && error.code === "behind"))
        throw error;
      await sleep(options.env.clock, PAUSE_MS);
      await sync(node, attemptsLeft - 1);
    }
  };
  await Promise.allSettled(asked.map((node) => sync(node, BEHIND_RETRIES)));
  const missing = (nodes: readonly NodeId[]): NodeId[] => nodes.filter((id) => !reached.has(id));
  const document = membership.layout()?.document;
  if (document === undefined) return [];
  const { voters } = document;
  const mayHideNews =
    missing(voters).length >= majorityOf(voters.length) ||
    mayHideSettings(document, (node) => !reached.has(node));
  return mayHideNews ? missing(storage()) : [];
}
