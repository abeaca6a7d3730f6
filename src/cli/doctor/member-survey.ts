/** Asks each member at its own client address what gossip does not tell, with requests that every release serves. */

import type { GyreClient } from "../../client/client.ts";
import { GyreConnectionError, GyreError } from "../../client/contract/errors.ts";
import { isLoopback } from "../../config/loopback.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { certificateFault } from "../../program/remote/client-errors.ts";
import {
  type ConnectionFlags,
  connect,
  getJson,
  givenToken,
  sendGet,
  urlsOf,
} from "../../program/remote/connection.ts";
import type { ClusterView } from "../../program/remote/views.ts";

/** Members that are asked at the same time. */
const CONCURRENT_MAX = 32;

export interface MemberAnswer {
  /** The cluster as the member sees it. */
  readonly view: ClusterView;
  /** Each completes a sentence that begins with the member's name. */
  readonly problems: readonly string[];
}

export interface Survey {
  /** By node id. */
  readonly answers: ReadonlyMap<string, MemberAnswer>;
  /** By node id: why a member gave no answer. */
  readonly silent: ReadonlyMap<string, string>;
}

/**
 * Asks at the addresses of `--url` first, and then at those that the remaining members advertise. Of the nodes in
 * `stopping`, only the view matters. @throws GyreError if the token lacks a right, or the namespace does not exist.
 */
export async function surveyMembers(
  platform: Platform,
  flags: ConnectionFlags,
  cluster: ClusterView,
  stopping: ReadonlySet<string>,
): Promise<Survey> {
  const answers = new Map<string, MemberAnswer>();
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
    const view = await getJson<ClusterView>(client, "/v1/cluster").catch((error: unknown) => {
      if (!(error instanceof GyreError || error instanceof GyreConnectionError)) throw error;
      const refusal = refusalOf(error);
      if (refusal !== null) refusals.set(url, refusal);
      return null;
    });
    if (view?.clusterId !== cluster.clusterId) return;
    // At a machine's shared address, too, each request may reach another member.
    const { ownUrl = url } = cluster.nodes.find(({ id }) => id === view.self) ?? {};
    if (ownUrl !== url) return;
    const problems = stopping.has(view.self) ? [] : await problemsOf(client);
    answers.set(view.self, { view, problems });
  };
  // Behind a load balancer, each request may reach another node.
  await forEach(
    given.filter((url) => advertisers(url) < 2),
    ask,
  );
  const rest = cluster.nodes.filter(
    ({ id, state, inLayout }) =>
      !stopping.has(id) && state !== "down" && inLayout !== false && !answers.has(id),
  );
  await forEach(rest, async ({ id, url: shared, ownUrl: url = shared }) => {
    if (url === "" || advertisers(url) > 1) silent.set(id, "it advertises no address of its own");
    else if (hasToken && !maySendToken(url, given)) {
      silent.set(id, `the access token would go to ${url} unencrypted`);
    } else {
      await ask(url);
      if (!answers.has(id)) silent.set(id, refusals.get(url) ?? `it does not respond at ${url}`);
    }
  });
  return { answers, silent };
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

async function problemsOf(client: GyreClient): Promise<string[]> {
  const get = (target: string) => sendGet(client, target);
  const isRebuilt = async (): Promise<boolean> =>
    /^gyre_in_doubt 0$/m.test(new TextDecoder().decode((await get("/metrics")).body));
  const problems = await Promise.all([
    get("/readyz").then(() => [], failure("is not ready")),
    isRebuilt().then((is) => (is ? [] : ["is rebuilding its data"]), failure("shows no metrics")),
    // A list asks a quorum by default. Older nodes refuse the option that says so.
    client.listPage({ limit: 1 }).then(() => [], failure("serves no quorum read")),
  ]);
  return problems.flat();
}

/** Rethrows the user's own mistakes, which no wait would end. */
function failure(problem: string): (error: unknown) => string[] {
  return (error) => {
    if (error instanceof GyreConnectionError) return [`${problem}: it does not respond`];
    if (!(error instanceof GyreError) || (error.status < 500 && error.status !== 429)) throw error;
    return [`${problem}: ${error.message}`];
  };
}

async function forEach<T>(items: readonly T[], act: (item: T) => Promise<void>): Promise<void> {
  const queue = items.values();
  const work = async (): Promise<void> => {
    for (const item of queue) await act(item);
  };
  await Promise.all(Array.from({ length: CONCURRENT_MAX }, work));
}
