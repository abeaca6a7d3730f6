/** How every adapter is told where its keys are. */
import { checkType, wrongType } from "../../client/checks.ts";
import { type ClientOptions, createClient, type GyreClient } from "../../client/client.ts";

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
}

const WANT = "{ endpoints: url } or { client }";
/** A shared client would ignore these. */
const CLIENT_OPTIONS = ["endpoints", "token", "headers", "timeoutMs", "retries", "coalesce"];

/** Sends no request. @throws TypeError for wrong options. */
export function connect(options: ConnectionOptions): Connection {
  if (typeof options !== "object" || options === null) throw wrongType("options", options, WANT);
  checkType("namespace", options.namespace, "string");
  if (options.client === undefined) {
    if (options.endpoints === undefined)
      throw new TypeError(`The options do not say where Gyre is: want ${WANT}`);
    const client = createClient(options);
    return { client, namespace: client.namespace };
  }
  const { client } = options;
  if (typeof client?.listPage !== "function")
    throw wrongType("client", client, "the result of createClient");
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined && CLIENT_OPTIONS.includes(name))
      throw new TypeError(`Cannot use ${name} together with client: pass it to createClient`);
  }
  return { client, namespace: options.namespace ?? client.namespace };
}
