/** Requests to `/v1/cluster` that show and change the ring. */

import type { GyreClient } from "../../client/client.ts";
import { errorOf } from "../../client/transport/failures.ts";
import type { Api } from "../../http/openapi/api.ts";
import { jsonOf } from "../../program/remote/connection.ts";
import type { ChangeView } from "../../program/remote/views.ts";

export type PlanView = Api<"Plan">;
export type MemberView = ChangeView["members"][number];
export type Order = Api<"Order">;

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

export async function setCopyRate(
  client: GyreClient,
  bytesPerSecond: number,
): Promise<Api<"CopyRateSet">> {
  return await call(client, "PUT", "copy-rate", { bytesPerSecond });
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
