/** Starts rebalances over HTTP, as an operator would, and waits for them. */
import { ask, type ClusterView, jsonOf, type Problem, until } from "./requests.ts";

/** Generous, because copying is rate-limited and the machine may be busy. */
const SETTLE_TIMEOUT_MS = 900_000;
/** Each poll queries all nodes. Poll rarely, so that polling does not affect the measured load. */
const POLL_MS = 500;
const REPORT_EVERY_MS = 30_000;

export interface ChangeView {
  readonly state: "settled" | "copying" | "switched" | "waiting";
  readonly unitsLeft: number;
  readonly waits: { readonly why: string; readonly for: readonly string[] } | null;
  readonly newcomers: readonly { readonly id: string; readonly reason: string }[];
  readonly members: readonly {
    readonly id: string;
    readonly role: string;
    readonly keysCopied: number;
    readonly leftOvers: number;
    readonly isHeard: boolean;
  }[];
}

export async function changeOf(url: string): Promise<ChangeView> {
  let lastResponse = "";
  try {
    return await until("the rebalance status", async () => {
      const response = await ask(`${url}/v1/cluster/change`);
      lastResponse = `${response.status} ${response.body}`;
      return response.status === 200 ? jsonOf<ChangeView>(response) : undefined;
    });
  } catch (error) {
    throw new Error(`Cannot get the rebalance status: ${lastResponse}`, { cause: error });
  }
}

/** Plans and applies the order. Retries if the cluster changes between the two steps. */
export async function orderRing(url: string, order: object): Promise<void> {
  const post = async (path: string, body: object) =>
    await ask(`${url}/v1/cluster/${path}`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
    });
  await until(`the order ${JSON.stringify(order)} to be taken`, async () => {
    const planned = await post("plan", order);
    if (planned.status === 503) return undefined;
    // The cluster may have admitted the new nodes automatically by now.
    if (planned.status === 409 && jsonOf<Problem>(planned).code === "ring_unchanged") return true;
    if (planned.status !== 200) throw new Error(`plan: ${planned.status} ${planned.body}`);
    const applied = await post("apply", { plan: jsonOf<{ id: string }>(planned).id });
    if (applied.status === 200) return true;
    if (applied.status === 409 || applied.status === 503) return undefined;
    throw new Error(`apply: ${applied.status} ${applied.body}`);
  });
}

/** Orders the join of a node that was just started. Without an order, a cluster with data waits 30 s for further nodes. */
export async function admitNewcomer(url: string): Promise<void> {
  await until("the new node to ask to join", async () => {
    const { newcomers, state } = await changeOf(url);
    return newcomers.length > 0 || state !== "settled" ? true : undefined;
  });
  await orderRing(url, { join: true });
}

/** Sets each member's copy rate until its next restart. */
export async function setCopyRate(url: string, bytesPerSecond: number): Promise<void> {
  await until("all members to take the rate", async () => {
    const response = await ask(`${url}/v1/cluster/copy-rate`, {
      method: "PUT",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ bytesPerSecond }),
    });
    if (response.status === 503) return undefined;
    if (response.status !== 200) throw new Error(`copy-rate: ${response.status} ${response.body}`);
    return true;
  });
}

/** Waits until the cluster has this many members, no rebalance is running, and no node has orphaned rows. */
export async function untilSettled(
  url: string,
  members: number,
  say: (line: string) => void = () => undefined,
): Promise<void> {
  let last = "";
  let reported = "";
  let reportedMs = 0;
  try {
    await until(
      `a settled cluster of ${members}`,
      async () => {
        const view = await changeOf(url);
        last = JSON.stringify(view);
        const orphanedRows = view.members.reduce((sum, one) => sum + one.leftOvers, 0);
        const silent = view.members.filter(({ isHeard }) => !isHeard).length;
        const now = `  ${view.members.length} members, ${silent} silent, ${view.state}: ${view.unitsLeft} shards to move`;
        if (now !== reported || performance.now() - reportedMs > REPORT_EVERY_MS) {
          say(`${now}, ${orphanedRows} orphaned rows`);
          reported = now;
          reportedMs = performance.now();
        }
        const isDone =
          view.state === "settled" &&
          view.unitsLeft === 0 &&
          view.newcomers.length === 0 &&
          view.members.length === members &&
          view.members.every(
            ({ isHeard, leftOvers: orphanedRows }) => isHeard && orphanedRows === 0,
          );
        return isDone ? true : undefined;
      },
      SETTLE_TIMEOUT_MS,
      POLL_MS,
    );
  } catch (error) {
    throw new Error(`The rebalance did not finish: ${last}`, { cause: error });
  }
}

/** The owners of each partition under the policy `default`, as indexes into `ids`. */
export async function ownersAt(
  url: string,
  ids: readonly string[],
): Promise<{ readonly partitions: number; readonly owners: readonly (readonly number[])[] }> {
  const ring = jsonOf<{
    readonly partitions: number;
    readonly nodes: readonly string[];
    readonly policies: { readonly default: { readonly owners: readonly (readonly number[])[] } };
  }>(await ask(`${url}/v1/cluster/ring`));
  const owners = ring.policies.default.owners.map((indexes) =>
    indexes.map((index) => ids.indexOf(ring.nodes[index] ?? "")),
  );
  return { partitions: ring.partitions, owners };
}

/** The node's own id. */
export async function idOf(url: string): Promise<string> {
  const response = await ask(`${url}/v1/cluster`);
  return jsonOf<ClusterView & { readonly self: string }>(response).self;
}
