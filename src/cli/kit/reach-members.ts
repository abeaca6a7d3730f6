/** Finds an address for each member at which it alone responds. */

import type { GyreClient } from "../../client/client.ts";
import { GyreConnectionError, GyreError } from "../../client/contract/errors.ts";
import { isLoopback } from "../../config/loopback.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { certificateFault } from "../../program/remote/client-errors.ts";
import {
  type ConnectionFlags,
  connect,
  givenToken,
  urlsOf,
} from "../../program/remote/connection.ts";
import { readCluster } from "../../program/remote/node-version.ts";
import type { ClusterView } from "../../program/remote/views.ts";

/** Items that are worked on at the same time. */
const CONCURRENT_MAX = 32;

interface ReachedMember {
  readonly url: string;
  /** The cluster as the member sees it. */
  readonly view: ClusterView;
  /** It does not retry. */
  readonly client: GyreClient;
}

interface Reach {
  /** By node id. */
  readonly reached: ReadonlyMap<string, ReachedMember>;
  /** By node id: why a member that is not down was not reached. */
  readonly silent: ReadonlyMap<string, string>;
}

/** Asks at the addresses of `--url` first, and then at those that the remaining members advertise, except `skipped`. */
export async function reachMembers(
  platform: Platform,
  flags: ConnectionFlags,
  cluster: ClusterView,
  skipped: ReadonlySet<string>,
): Promise<Reach> {
  const reached = new Map<string, ReachedMember>();
  const silent = new Map<string, string>();
  const given = urlsOf(platform, flags);
  const hasToken = (await givenToken(platform, flags)) !== undefined;
  const advertisers = (url: string): number =>
    cluster.nodes.filter((node) => [node.url, node.ownUrl].includes(url) && node.state !== "down")
      .length;
  /** By URL: why a server that does respond could not be asked. */
  const refusals = new Map<string, string>();
  const ask = async (url: string): Promise<void> => {
    const client = await connect(platform, { ...flags, url }, { retries: 0 });
    const view = await readCluster(client).catch((error: unknown) => {
      if (!(error instanceof GyreError || error instanceof GyreConnectionError)) throw error;
      const refusal = refusalOf(error);
      if (refusal !== null) refusals.set(url, refusal);
      return null;
    });
    if (view?.clusterId !== cluster.clusterId) return;
    // At a machine's shared address, too, each request may reach another member.
    const { ownUrl = url } = cluster.nodes.find(({ id }) => id === view.self) ?? {};
    if (ownUrl !== url) return;
    reached.set(view.self, { url, view, client });
  };
  // Behind a load balancer, each request may reach another node.
  await forEachConcurrently(
    given.filter((url) => advertisers(url) < 2),
    ask,
  );
  const rest = cluster.nodes.filter(
    ({ id, state, inLayout }) =>
      !skipped.has(id) && state !== "down" && inLayout !== false && !reached.has(id),
  );
  await forEachConcurrently(rest, async ({ id, url: shared, ownUrl: url = shared }) => {
    if (url === "" || advertisers(url) > 1) silent.set(id, "it advertises no address of its own");
    else if (hasToken && !maySendToken(url, given)) {
      silent.set(id, `the access token would go to ${url} unencrypted`);
    } else {
      await ask(url);
      if (!reached.has(id)) silent.set(id, refusals.get(url) ?? `it does not respond at ${url}`);
    }
  });
  return { reached, silent };
}

function refusalOf(error: GyreError | GyreConnectionError): string | null {
  if (error instanceof GyreError)
    return error.status === 401 ? `${error.endpoint} needs a valid access token` : null;
  const fault = certificateFault(error);
  return fault === null ? null : `it cannot be trusted at ${error.endpoint}. ${fault}`;
}

/** Plain HTTP only where the user has chosen it already: on this machine, or across the network. */
function maySendToken(url: string, given: readonly string[]): boolean {
  const exposureOf = (address: string): "none" | "machine" | "network" => {
    if (!URL.canParse(address)) return "network";
    const { protocol, hostname } = new URL(address);
    if (protocol === "https:") return "none";
    return isLoopback(hostname.replace(/^\[|\]$/g, "")) ? "machine" : "network";
  };
  const exposure = exposureOf(url);
  return exposure === "none" || given.some((each) => exposureOf(each) === exposure);
}

/** After a failure it starts no further item, and rejects once the running ones have ended. */
export async function forEachConcurrently<T>(
  items: readonly T[],
  act: (item: T) => Promise<void>,
): Promise<void> {
  const queue = items.values();
  const errors: unknown[] = [];
  const work = async (): Promise<void> => {
    for (const item of queue) {
      if (errors.length > 0) return;
      await act(item).catch((error: unknown) => errors.push(error));
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_MAX }, work));
  if (errors.length > 0) throw errors[0];
}
