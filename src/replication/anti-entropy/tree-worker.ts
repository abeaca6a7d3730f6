import { SqliteError } from "../../env/sqlite.ts";
import type { Worker } from "../../env/worker.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import type { Needs } from "../replica/context.ts";

/** The pause while there is no layout. */
const IDLE_MS = 200;
/** The pause while the trees are built. Only a new layout can go unnoticed for this long. */
const REST_MS = 1_000;
/** An unreadable page may become readable later, or its rows may be replaced. */
const AFTER_DAMAGE_MS = 60_000;

/** Builds the Merkle trees. That is urgent unless they are only built again for a scrub. */
export function treeWorker({ env, scheduler }: Needs<"env" | "scheduler">, trees: Trees): Worker {
  let isLogged = false;
  return {
    name: "trees",
    wakeBy: (wake) => trees.observeWork(wake),
    step: async () => {
      try {
        const work = trees.isScrubbing ? "scrub" : "trees";
        if (await scheduler.run(work, (rows) => trees.step(rows), "trees")) return 0;
        return trees.state === "built" ? REST_MS : IDLE_MS;
      } catch (error) {
        if (!(error instanceof SqliteError) || error.kind === "other") throw error;
        if (!isLogged) env.logger.error("tree-scan-failed", { reason: error.message });
        isLogged = true;
        return AFTER_DAMAGE_MS;
      }
    },
  };
}
