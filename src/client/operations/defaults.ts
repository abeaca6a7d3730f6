/** What a client shares with its sessions, and, but for its bounds, with the clients from `with`. */

import { confine } from "../confinement/guard.ts";
import { narrow } from "../confinement/narrow.ts";
import type { NamespaceKind } from "../contract/errors.ts";
import type { BatchOperation, BatchOptions, BatchResult } from "../contract/types.ts";
import type { WithOptions } from "../contract/with-options.ts";
import type { WrittenKeys } from "../transport/caching.ts";
import type { Pacer, Requester } from "../transport/request.ts";
import type { WatchContext } from "../watch/reconnect.ts";
import type { RateLimitCache } from "./rate-limit-cache.ts";
import type { Turns } from "./turns.ts";
import type { WriteIds } from "./write-ids.ts";

export interface Defaults extends WatchContext {
  readonly hasTimeout: boolean;
  /** Has no session. */
  readonly pacer: Requester & Pacer;
  readonly written: WrittenKeys;
  readonly ids: WriteIds;
  /** By namespace. */
  readonly rateLimits: Map<string, RateLimitCache>;
  /** Undefined in a Worker, where one request must not wait for another's I/O. */
  readonly turns: Turns | undefined;
  /** Routing substitutes its own, which splits a batch by owner. */
  readonly sendBatch?: (
    defaults: Defaults,
    sender: Requester,
    operations: readonly BatchOperation[],
    options: BatchOptions,
  ) => Promise<readonly BatchResult[]>;
  /** The kind of namespace that the client's options call for, or an add, touch or take. */
  kindOf(namespace: string, isChange?: boolean): NamespaceKind;
}

/** For GyreClient.with. State that is kept by key is shared too, so it must be kept by whole key. @throws TypeError */
export function narrowDefaults(outer: Defaults, options: WithOptions): Defaults {
  const bounds = narrow(outer, options);
  const { pacer } = outer;
  return {
    ...outer,
    ...bounds,
    pacer: {
      send: confine(pacer, bounds).send,
      countdown: (timeoutMs) => pacer.countdown(timeoutMs),
      pause: (attempt, signal) => pacer.pause(attempt, signal),
    },
  };
}
