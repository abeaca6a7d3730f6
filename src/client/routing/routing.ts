/** The entry point of gyre-client/routing. It is separate, so that programs without it do not ship it. */

import type { RequesterOptions } from "../calls/requester.ts";
import type { Routing } from "../contract/types.ts";
import type { Defaults } from "../operations/defaults.ts";
import { Router } from "./router.ts";
import { sendSplit } from "./split-batch.ts";

type Hooks = Pick<RequesterOptions, "route"> & Pick<Defaults, "sendBatch">;

/** With `createClient({ endpoints, routing })`, each key goes to a nearby node that owns it. */
export const routing: Routing = (options: RequesterOptions): Hooks => {
  const router = new Router(options);
  return {
    route: (request) => router.route(request),
    sendBatch: (...batch) => sendSplit(router, ...batch),
  };
};
