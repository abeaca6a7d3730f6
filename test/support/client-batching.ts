import { coalesce } from "../../src/client/coalesce/coalesce.ts";
import { BATCHING } from "../../src/client/contract/batching.ts";

/** Options with which a client batches every call that waits, although it was given a `fetch`. */
export const FORCED_BACKLOG = { connections: 1, [BATCHING]: "waiting" } as const;

/** The two ways in which calls come to share a batch, for `test.each`. */
export const BATCHING_WAYS = [
  ["with coalesce", { coalesce }],
  ["in a backlog", FORCED_BACKLOG],
] as [string, object][];
