import { TREE_SLICE_ROWS } from "../../core/base/limits.ts";
import type { DeadlineEnv } from "../../env/env.ts";
import { SqliteError } from "../../env/sqlite.ts";
import { dutyPauseMs, type Worker } from "../../env/worker.ts";
import type { Trees } from "../../storage/trees/trees.ts";

/** The pause while there is no layout. */
const IDLE_MS = 200;
/** The pause while the trees are built. Only a new layout can go unnoticed for this long. */
const REST_MS = 1_000;
/** An unreadable page may become readable later, or its rows may be replaced. */
const AFTER_DAMAGE_MS = 60_000;
const DUTY_SHARE = 0.5;

/** Builds the Merkle trees in slices, using at most half of the time so that clients barely notice. */
export function treeWorker(env: DeadlineEnv, trees: Trees): Worker {
  let isLogged = false;
  return {
    name: "trees",
    wakeBy: (wake) => trees.observeWork(wake),
    step: () => {
      const startMs = env.clock.monotonicMs();
      try {
        if (!trees.step(TREE_SLICE_ROWS)) {
          return Promise.resolve(trees.state === "built" ? REST_MS : IDLE_MS);
        }
      } catch (error) {
        if (!(error instanceof SqliteError) || error.kind === "other") throw error;
        if (!isLogged) env.logger.error("tree-scan-failed", { reason: error.message });
        isLogged = true;
        return Promise.resolve(AFTER_DAMAGE_MS);
      }
      const tookMs = env.clock.monotonicMs() - startMs;
      return Promise.resolve(Math.max(1, dutyPauseMs(tookMs, DUTY_SHARE)));
    },
  };
}
