/** Tells the operator of the gaps of an outdated database (replica/outdated-mark.ts), until there are none. */
import type { OtherProcess } from "../../cluster/members/identity.ts";
import { outdatedAdvice } from "../../core/text/outdated-advice.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Worker } from "../../env/worker.ts";
import type { Needs } from "../replica/context.ts";

type Deps = Needs<"env" | "membership" | "rebuild">;

const POLL_MS = 1_000;
/** How often the log repeats that there are gaps. */
const COMPLAINT_MS = 60_000;

/** `predecessor` completes a mark that names no other process, as when a peer had only told of a later database. */
export function outdatedGapsWorker(
  { env, membership, rebuild }: Deps,
  predecessor: () => OtherProcess | null = () => null,
): Worker {
  const { outdated } = rebuild;
  let complainAtMs = 0;
  const check = (): void => {
    if (outdated.isSet && !outdated.namesOther) outdated.set(predecessor());
    const layout = membership.layout();
    const report = outdated.report(layout);
    if (layout === undefined || report === undefined) return;
    if (report.shards === 0) {
      // The gaps were deleted with their namespaces.
      if (!rebuild.any) outdated.clear();
      return;
    }
    const nowMs = env.clock.monotonicMs();
    if (nowMs < complainAtMs) return;
    complainAtMs = nowMs + COMPLAINT_MS;
    const { namespaces } = layout.document;
    env.logger.error("database-outdated", {
      shards: outdated.gaps(layout).toString(),
      namespaces: namespaces
        .flatMap(({ name, policy }) => (report.policies.includes(policy) ? name : []))
        .join(" "),
      otherAddress: report.otherPeerUrl,
      advice: `this database may lack writes that no other owner has, so requests for these shards fail. ${outdatedAdvice(report)} gyre cluster accept-gaps`,
    });
  };
  return {
    name: "outdated-gaps",
    step: () => {
      try {
        check();
      } catch (error) {
        if (!(error instanceof DiskFullError)) throw error;
      }
      return Promise.resolve(POLL_MS);
    },
  };
}
