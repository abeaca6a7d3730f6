/** Requests to `/v1/cluster` that show and change the ring. The types cover only the fields that commands use. */
import type { GyreClient } from "../../client/client.ts";
import { errorOf } from "../../client/request.ts";
import { jsonOf } from "../kit/connection.ts";
import type { Placement } from "../kit/placement.ts";

export interface PlanView {
  readonly id: string;
  readonly policies: readonly {
    readonly name: string;
    readonly before: Placement;
    readonly after: Placement;
    readonly namespaces: readonly string[];
  }[];
  readonly members: readonly {
    readonly id: string;
    readonly url: string;
    readonly region: string;
    readonly change: "joins" | "leaves" | "lost" | "changes" | null;
    readonly unitsBefore: number;
    readonly unitsAfter: number;
    readonly bytesBefore: number;
    readonly bytesAfter: number;
  }[];
  readonly moves: readonly {
    readonly from: string | null;
    readonly to: string | null;
    readonly units: number;
    readonly bytes: number;
  }[];
  readonly units: number;
  readonly bytes: number;
  readonly waves: number;
  readonly warnings: readonly string[];
}

export interface MemberView {
  readonly id: string;
  readonly url: string;
  readonly role: "stays" | "joins" | "leaves" | "lost";
  readonly units: number;
  readonly unitsToCopy: number;
  readonly unitsCopied: number;
  readonly keysCopied: number;
  readonly bytesCopied: number;
  readonly bytesPerSecond: number;
  readonly leftOvers: number;
  readonly isHeard: boolean;
}

export interface ChangeView {
  readonly layoutVersion: number;
  readonly state: "settled" | "copying" | "switched" | "waiting" | "paused";
  readonly unitsLeft: number;
  readonly unitsAtFirst: number;
  readonly unitsInWave: number;
  readonly bytesLeft: number;
  /** Nodes up to version 0.2.0 send none of these four. */
  readonly progress?: number;
  readonly rowsToHandOff?: number;
  readonly stalledMs?: number;
  readonly stalls?: readonly {
    readonly cause: string;
    readonly node: string;
    readonly reason: string;
    readonly advice: string;
  }[];
  readonly waits: {
    readonly why: "paused" | "copying" | "switching" | "away" | "handing-over";
    readonly for: readonly string[];
  } | null;
  readonly newcomers: readonly {
    readonly id: string;
    readonly url: string;
    readonly takenInMs: number | null;
    readonly reason: string;
  }[];
  readonly members: readonly MemberView[];
  readonly copyBytesPerSecond: number;
}

/** The body of `POST /v1/cluster/plan`. */
export interface Order {
  readonly join?: boolean;
  readonly leave?: readonly string[];
  readonly remove?: readonly string[];
  readonly stay?: readonly string[];
  readonly replace?: readonly { readonly node: string; readonly by: string }[];
  readonly policies?: Readonly<Record<string, Placement>>;
  readonly acceptFewerCopies?: boolean;
  readonly acceptLoss?: boolean;
}

export async function readChange(client: GyreClient): Promise<ChangeView> {
  return await call(client, "GET", "change");
}

export async function makePlan(client: GyreClient, order: Order): Promise<PlanView> {
  return await call(client, "POST", "plan", order);
}

export async function applyPlan(client: GyreClient, plan: string): Promise<void> {
  await call(client, "POST", "apply", { plan });
}

export async function abortChange(client: GyreClient): Promise<void> {
  await call(client, "POST", "abort");
}

export async function forceLayout(client: GyreClient, lost: readonly string[]): Promise<void> {
  await call(client, "POST", "force", { lost });
}

export async function setCopyRate(client: GyreClient, bytesPerSecond: number): Promise<void> {
  await call(client, "PUT", "copy-rate", { bytesPerSecond });
}

async function call<T>(
  client: GyreClient,
  method: "GET" | "POST" | "PUT",
  name: string,
  body?: object,
): Promise<T> {
  const isOrder = ["apply", "abort", "force"].includes(name);
  const request = {
    method,
    target: `/v1/cluster/${name}`,
    // A retry would report the plan as outdated even if the first attempt applied it.
    repeatable: !isOrder,
    ...(body === undefined
      ? {}
      : { body: JSON.stringify(body), headers: { "content-type": "application/json" } }),
  };
  let response = await client.send({ ...request, accept: isOrder ? [200, 503] : [200] });
  if (response.status === 503) {
    const error = errorOf(response);
    // The node has already spent most of our timeout on the voters. A retry would time out and hide this reason.
    if (error.code === "unavailable") throw error;
    response = await client.send({ ...request, accept: [200] });
  }
  return jsonOf(response);
}
