import { BATCHING } from "../../src/client/contract/batching.ts";

/** Options with which a client batches every call that waits, although it was given a `fetch`. */
export const FORCED_BACKLOG = { connections: 1, [BATCHING]: "waiting" } as const;
