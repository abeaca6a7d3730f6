/** Ends plaintext for a node without `--peer-tls`, once no member needs it (docs/reference/security.md). */
import type { Membership } from "../cluster/members/membership.ts";
import { hasClusterVersion } from "../cluster/members/new-features.ts";
import { membersNotLost } from "../core/layout/machine-checks.ts";
import type { Logger } from "../env/logger.ts";
import type { MetaStore } from "../env/meta-store.ts";
import type { PlaintextSwitch } from "../env/peer-tls-status.ts";
import type { Worker } from "../env/worker.ts";

/** Present once the node has switched, so that nobody on the path can bring plaintext back after a restart. */
const META = "peer-tls-required";
/** Two nodes that support TLS may still need plaintext, if an HTTP proxy is between them. Gossip then shows it. */
const QUIET_GOSSIP_ROUNDS = 5;

interface SwitchParts {
  /** Undefined without TLS between nodes. */
  readonly tls: PlaintextSwitch | undefined;
  readonly meta: Pick<MetaStore, "get" | "set" | "delete">;
  readonly cluster: Pick<Membership, "layout" | "members">;
  readonly logger: Logger;
  readonly gossipIntervalMs: number;
}

/** REQUIRES: the node neither listens nor calls yet, because this also restores the switch of an earlier process. */
export function peerTlsWorkers(parts: SwitchParts): Worker[] {
  const { tls, meta, cluster, logger, gossipIntervalMs } = parts;
  const isStored = (): boolean => meta.get(META) !== undefined;
  // Writes are left to a worker, which retries after a full disk.
  const worker = (act: () => void): Worker => ({
    name: "peer-tls-switch",
    step: async () => {
      act();
      return gossipIntervalMs;
    },
  });
  if (tls?.isDefault !== true) {
    // The operator allows plaintext again. A later return to the default must wait for the other members.
    const mustForget = (): boolean => tls?.allowsPlain !== false && isStored();
    return mustForget() ? [worker(() => mustForget() && meta.delete(META))] : [];
  }
  if (isStored()) {
    tls.refusePlain();
    return [];
  }
  let quietRounds = 0;
  let plainRequests = tls.plainRequests;
  const check = (): void => {
    if (tls.allowsPlain) {
      const isQuiet = tls.plainRequests === plainRequests && allMembersHaveTls(cluster);
      plainRequests = tls.plainRequests;
      quietRounds = isQuiet ? quietRounds + 1 : 0;
      if (quietRounds < QUIET_GOSSIP_ROUNDS) return;
      tls.refusePlain();
      logger.info("peer-tls-required");
    }
    if (!isStored()) meta.set(META, Uint8Array.of(1));
  };
  return [worker(check)];
}

function allMembersHaveTls(cluster: SwitchParts["cluster"]): boolean {
  const document = cluster.layout()?.document;
  // Until then a member may go back to a release whose default is plaintext, or a founder may be missing.
  if (document?.formed !== true || !hasClusterVersion(cluster, 9)) return false;
  const reports = new Map(
    cluster.members().map(({ id, report }) => [id, report?.process?.peerTls]),
  );
  if ([...reports.values()].includes(null)) return false;
  const ofMembers = membersNotLost(document).map(({ id }) => reports.get(id));
  // A member that is down may run without TLS, unless another one already refuses that.
  return !ofMembers.includes(undefined) || ofMembers.some((tls) => tls?.allowsPlain === false);
}
