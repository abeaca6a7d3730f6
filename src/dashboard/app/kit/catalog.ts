/** The namespaces that the token opens, and what it may do. The node enforces that; the page only hides controls. */

import { EVERYTHING, type Permit, permitOf } from "../../../core/access/permit.ts";
import type { Api } from "../../../http/openapi/api.ts";
import { getJson } from "./api.ts";

export type Namespace = Api<"Namespace">;
export type GrantJson = Api<"CreatedToken">["grants"][number];

export interface Catalog {
  readonly namespaces: readonly Namespace[];
  readonly permit: Permit;
}

export async function loadCatalog(signal: AbortSignal): Promise<Catalog> {
  const { namespaces, grants } = await getJson<Api<"Namespaces">>("/v1/namespaces", signal);
  const complete = grants?.map((grant) => ({ namespace: null, prefix: "", ...grant }));
  return { namespaces, permit: complete === undefined ? EVERYTHING : permitOf("", complete) };
}
