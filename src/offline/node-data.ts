import type { NodeId } from "../core/base/ids.ts";
import type { DataDirectory } from "../storage/directory/data-directory.ts";

/** The opened data directory: what openData returns (open-data.ts), or the simulator's counterpart. */
export interface NodeData
  extends Pick<DataDirectory, "clusterId" | "setClusterId" | "incarnation" | "forgotten" | "close">,
    Pick<DataDirectory, "disk" | "freeSpace" | "values"> {
  readonly nodeId: NodeId;
  readonly missingValues?: DataDirectory["missingValues"];
  /** As DataDirectory.setOnlyCopy. Undefined where there are no files. */
  readonly setOnlyCopy?: (isOnlyCopy: boolean) => void;
  /** Undefined where there are no files. */
  readonly backup?: DataDirectory["backup"];
}
