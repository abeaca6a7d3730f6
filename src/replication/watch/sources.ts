/** All that the node which serves a watch asks of the cluster. watch-service.ts implements it. */
import type { NodeId } from "../../core/base/ids.ts";
import type { ChangesPage, ChangesQuestion } from "./changes-message.ts";
import type { ConfirmRequest } from "./confirmed-read.ts";
import type { KeyState } from "./key-state.ts";

/** Neither method rejects, except for a bug. Both have their own timeouts. */
export interface WatchSources {
  /** Asks one storage node, which may be this one. Null if it is silent: unreachable, refusing or not upgraded. */
  changes(node: NodeId, question: ChangesQuestion): Promise<ChangesPage | null>;
  /** A confirmed read of a key of any kind. Null if it has failed. */
  confirm(request: ConfirmRequest): Promise<KeyState | null>;
}
