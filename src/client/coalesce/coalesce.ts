/** The entry point of gyre-client/coalesce. It is separate, so that programs without it do not ship it. */

import type { Coalescer } from "../contract/types.ts";
import { type CoalescingOptions, CoalescingRequester } from "./requester.ts";
import { tickEndOf } from "./tick.ts";

/** With `createClient({ endpoints, coalesce })`, the gets, puts and deletes of one tick travel in batches. */
export const coalesce: Coalescer = (options: CoalescingOptions) =>
  new CoalescingRequester(options, tickEndOf(globalThis));
