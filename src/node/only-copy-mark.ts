import type { ActiveLayout } from "../core/layout/active-layout.ts";
import type { Logger } from "../env/logger.ts";
import type { Worker } from "../env/worker.ts";
import type { NodeData } from "../offline/node-data.ts";
import { isOnlyCopy } from "../replication/routing/held-elsewhere.ts";
import { DataDirectoryError } from "../storage/directory/data-directory-error.ts";

/** The retry interval after a full disk. An attempt costs two small writes. */
const AGAIN_MS = 10_000;

/**
 * Keeps `onlyCopy` in the identity file true while some shard has no other owner. If the disk has space for a new
 * layout but not for the identity file, the layout is adopted anyway and the mark is written later.
 * REQUIRES: the cluster is not started yet, because the worker must see the layout that it announces at its start.
 */
export function onlyCopyWorkers(
  { nodeId, setOnlyCopy }: Pick<NodeData, "nodeId" | "setOnlyCopy">,
  logger: Logger,
  cluster: { onLayout(listener: (layout: ActiveLayout) => void): void },
  isDiskStalled: () => boolean = () => false,
): Worker[] {
  if (setOnlyCopy === undefined) return [];
  /** The mark that could not be written yet; null when there is none. */
  let owed: boolean | null = null;
  const mark = (isOnlyCopy: boolean): void => {
    if (isDiskStalled()) {
      // The write would block the event loop until the disk responds.
      owed = isOnlyCopy;
      return;
    }
    const isFirst = owed === null;
    try {
      setOnlyCopy(isOnlyCopy);
      owed = null;
    } catch (error) {
      if (!(error instanceof DataDirectoryError)) throw error;
      owed = isOnlyCopy;
      if (!isFirst) return;
      logger.error("only-copy-not-written", {
        isOnlyCopy,
        reason: error.message,
        consequence: isOnlyCopy
          ? "until then, a start discards a damaged database, although some of its rows are on no other node"
          : "until then, a start on a damaged database is refused",
      });
    }
  };
  cluster.onLayout((layout) => mark(isOnlyCopy(layout, nodeId)));
  const step = (): Promise<number> => {
    if (owed !== null) mark(owed);
    return Promise.resolve(AGAIN_MS);
  };
  return [{ name: "only-copy-mark", step }];
}
