/** A client for the native HTTP API. It needs only fetch, so it runs on every runtime and in browsers. */

import { isServerRuntime } from "./coalesce/tick.ts";
import { checkTimeout, checkType, wrongType } from "./contract/checks.ts";
import { CLIENT_OPTIONS } from "./contract/option-names.ts";
import type { ClientOptions, GyreClient } from "./contract/types.ts";
import { warnOfUnknown } from "./contract/warnings.ts";
import { withInherited } from "./encoding/inherited.ts";
import { DEFAULT_TIMEOUT_MS } from "./encoding/writes.ts";
import { Client } from "./operations/methods.ts";
import { Turns } from "./operations/turns.ts";
import { WriteIds } from "./operations/write-ids.ts";
import { pooledSender } from "./pool/pool.ts";
import { WrittenKeys } from "./transport/caching.ts";
import { splitEndpoints } from "./transport/endpoints.ts";
import { sharedHealth } from "./transport/health.ts";
import { createIssueClock } from "./transport/issue-clock.ts";
import { createRequester } from "./transport/request.ts";
import { systemWorld } from "./transport/system-world.ts";

export type { PreconditionReason } from "./contract/error-facts.ts";
// biome-ignore lint/performance/noBarrelFile: the entry point of gyre/client, whose users can import no other file.
export {
  GyreConnectionError,
  GyreError,
  GyreHeaderError,
  GyreMirrorError,
} from "./contract/errors.ts";
// HttpAnswer is the released name.
export type { HttpRequest, HttpResponse, HttpResponse as HttpAnswer } from "./contract/http.ts";
export type * from "./contract/transaction-types.ts";
export type * from "./contract/types.ts";
export type * from "./contract/watch-types.ts";

const DEFAULT_RETRIES = 3;

type FetchWithWorld = ClientOptions["fetch"] & { readonly gyreWorld?: ClientOptions["world"] };

/** @throws TypeError if an endpoint is not a URL, or an option has the wrong type. */
export function createClient(options: ClientOptions): GyreClient {
  if (typeof options !== "object") throw wrongType("options", options, "{ endpoints: url }");
  checkTimeout(options.timeoutMs);
  if (Number.isNaN(Number(options.retries ?? 0)))
    throw wrongType("retries", options.retries, "a number");
  const create = (options.coalesce || createRequester) as typeof createRequester;
  if (typeof create !== "function")
    throw wrongType("coalesce", create, "the export of gyre/client/coalesce");
  const { writeFailover = "probe", routing } = options;
  if (routing && typeof routing !== "function")
    throw wrongType("routing", routing, "the export of gyre/client/routing");
  if (writeFailover !== "probe" && writeFailover !== "strict")
    throw wrongType("writeFailover", writeFailover, '"probe" or "strict"');
  const { connections } = options;
  if (connections !== undefined && !(connections >= 1 && Math.floor(connections) === connections))
    throw wrongType("connections", connections, "a whole number from 1, or Infinity");
  warnOfUnknown("createClient", options, CLIENT_OPTIONS);
  // The fetch of a test store carries the store's clock, so that one option connects a client or an adapter to both.
  const fetch: FetchWithWorld | undefined = options.fetch;
  checkType("fetch", fetch, "function");
  const given = {
    ...fetch?.gyreWorld,
    ...(fetch && { fetch }),
    ...withInherited(options.world ?? {}),
  };
  const world = { ...systemWorld(), ...given };
  const clock = createIssueClock(world);
  const transport = {
    endpoints: [options.endpoints].flat().flatMap(splitEndpoints),
    timeoutMs: options.timeoutMs ?? DEFAULT_TIMEOUT_MS,
    retries: options.retries ?? DEFAULT_RETRIES,
    headers: {
      ...(options.token && { authorization: `Bearer ${options.token}` }),
      ...options.headers,
    },
    world: { ...world, fetch: clock.fetch },
    health: sharedHealth(given),
    sender: pooledSender(given, world.nowMs, connections),
    isStrict: writeFailover === "strict",
  };
  // Routing adds `route` for the requester, and `sendBatch` for the methods.
  if (routing) Object.assign(transport, routing(transport as never));
  const requester = create(transport);
  const namespace = options.namespace ?? "default";
  const ids = new WriteIds(requester, clock);
  const { atomic } = options;
  if (atomic) ids.atomic.add(namespace);
  return new Client(requester, {
    ...transport,
    namespace,
    ids,
    rateLimits: new Map(),
    turns: isServerRuntime(globalThis) ? new Turns(world) : undefined,
    numbers: options.numbers ?? "value",
    hasTimeout: options.timeoutMs !== undefined,
    kindOf: (name, isChange) => (isChange || (atomic && name === namespace) ? "atomic" : "plain"),
    pacer: requester,
    written: new WrittenKeys(),
  });
}
