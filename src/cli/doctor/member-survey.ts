/** Asks each member at its own client address what gossip does not tell. */

import type { GyreClient } from "../../client/client.ts";
import { GyreConnectionError, GyreError } from "../../client/contract/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { type ConnectionFlags, sendGet } from "../../program/remote/connection.ts";
import type { ClusterView } from "../../program/remote/views.ts";
import { forEachConcurrently, reachMembers } from "../kit/reach-members.ts";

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
 * Of the nodes in `stopping`, only the view matters.
 * @throws GyreError if the token lacks a right, or the namespace does not exist.
 */
export async function surveyMembers(
  platform: Platform,
  flags: ConnectionFlags,
  cluster: ClusterView,
  stopping: ReadonlySet<string>,
): Promise<Survey> {
  const { reached, silent } = await reachMembers(platform, flags, cluster, stopping);
  const answers = new Map<string, MemberAnswer>();
  await forEachConcurrently([...reached], async ([id, { view, client }]) => {
    answers.set(id, { view, problems: stopping.has(id) ? [] : await problemsOf(client) });
  });
  return { answers, silent };
}

async function problemsOf(client: GyreClient): Promise<string[]> {
  const get = (target: string) => sendGet(client, target);
  const isRebuilt = async (): Promise<boolean> =>
    /^gyre_in_doubt 0$/m.test(new TextDecoder().decode((await get("/metrics")).body));
  const problems = await Promise.all([
    get("/readyz").then(() => [], failure("is not ready")),
    isRebuilt().then((is) => (is ? [] : ["is rebuilding its data"]), failure("shows no metrics")),
    // A list asks a quorum by default.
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
