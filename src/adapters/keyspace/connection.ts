/** How every adapter is told where its keys are. */

import { type ClientOptions, createClient, type GyreClient } from "../../client/client.ts";
import { checkType, wrongType } from "../../client/contract/checks.ts";
import { type Known, refuseUnknown } from "../../client/contract/known-options.ts";
import { CLIENT_OPTIONS } from "../../client/contract/option-names.ts";
import { worldOf } from "../../client/coordination/algorithm.ts";
import { pickKnown } from "../../client/encoding/inherited.ts";
import { RateLimitCache } from "../../client/operations/rate-limit-cache.ts";

/** The options of a new client, or a client to share. */
export type ConnectionOptions =
  | (ClientOptions & { readonly client?: undefined })
  | {
      readonly client: GyreClient;
      /** Default: the client's. */
      readonly namespace?: string | undefined;
      readonly endpoints?: undefined;
    };

export interface Connection {
  readonly client: GyreClient;
  /** Pass it with each call: a shared client may have another. */
  readonly namespace: string;
  readonly rateLimit: RateLimitCache;
}

const WANT = "{ endpoints: url } or { client }";

/** Sends no request. @throws TypeError for wrong options, and for one that neither it nor the adapter reads. */
export function connect(
  options: ConnectionOptions,
  entryPoint: string,
  adapterOptions: Known = {},
): Connection {
  if (typeof options !== "object" || options === null) throw wrongType("options", options, WANT);
  refuseUnknown(entryPoint, options, { ...adapterOptions, client: true, ...CLIENT_OPTIONS });
  const { client, namespace } = connectionOf(options);
  return { client, namespace, rateLimit: new RateLimitCache(client, namespace, worldOf(client)) };
}

function connectionOf(options: ConnectionOptions): Omit<Connection, "rateLimit"> {
  checkType("namespace", options.namespace, "string");
  if (options.client === undefined) {
    if (options.endpoints === undefined)
      throw new TypeError(`The options do not say where Gyre is: want ${WANT}`);
    const client = createClient(pickKnown(options, CLIENT_OPTIONS));
    return { client, namespace: client.namespace };
  }
  const { client } = options;
  if (typeof client?.listPage !== "function")
    throw wrongType("client", client, "the result of createClient");
  for (const name of Object.keys(CLIENT_OPTIONS)) {
    if (name !== "namespace" && Reflect.get(options, name) !== undefined)
      throw new TypeError(`Cannot use ${name} together with client: pass it to createClient`);
  }
  return { client, namespace: options.namespace ?? client.namespace };
}
