/** Sends a new or revoked token to all members, and reports which ones did not store it. */

import type { NodeId } from "../../core/base/ids.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import type { Uses } from "../layout/consensus-parts.ts";
import { SETTINGS_TIMEOUT_MS } from "../members/cluster-limits.ts";
import { broadcast } from "../replicated/broadcast.ts";
import type { Unreached } from "./client-access.ts";

export type SpreadParts = Uses<"env" | "self" | "layouts">;

type Delivery = "stored" | "too-old";

export interface Spread extends Unreached {
  /** A majority of the voters has it on disk. */
  readonly isCertain: boolean;
}

/**
 * Resolves when every promptly responding member has the token. With `waitsForMajority` it also waits for a majority of
 * the voters, up to SETTINGS_TIMEOUT_MS. `deliver` sends to one member, and is retried until then if it throws.
 */
export async function spreadToken(
  { env, self, layouts }: SpreadParts,
  deliver: (node: NodeId) => Promise<Delivery>,
  waitsForMajority: boolean,
): Promise<Spread> {
  const { members = [], voters = [] } = layouts.known()?.document ?? {};
  const others = members.map(({ id }) => id).filter((id) => id !== self);
  const isCertain = (deliveries: ReadonlyMap<NodeId, Delivery>): boolean =>
    voters.filter((id) => id === self || deliveries.get(id) === "stored").length >=
    majorityOf(voters.length);
  const deliveries = await broadcast<Delivery>(env.clock, {
    members: others,
    deliver: (node) =>
      deliver(node).catch((error: unknown) => {
        env.logger.debug("token-not-delivered", { node, error: String(error) });
        return null;
      }),
    isEnough: (soFar, isAwaiting) => !isAwaiting && (!waitsForMajority || isCertain(soFar)),
    deadlineMs: env.clock.monotonicMs() + SETTINGS_TIMEOUT_MS,
  });
  return {
    isCertain: isCertain(deliveries),
    away: others.filter((id) => !deliveries.has(id)),
    tooOld: others.filter((id) => deliveries.get(id) === "too-old"),
  };
}
