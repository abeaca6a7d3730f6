/** The namespaces that the token opens, and what it may do. The node enforces that; the page only hides controls. */
import { EVERYTHING, type Grant, type Permit, permitOf } from "../../../core/access/permit.ts";
import { getJson } from "./api.ts";

export interface Namespace {
  readonly id: number;
  readonly name: string;
  /** Older nodes omit it. */
  readonly kind?: "plain" | "atomic" | "counters";
  readonly windowSeconds?: number;
  readonly defaultTtlSeconds: number;
}

export type GrantJson = Pick<Grant, "allow"> & {
  readonly namespace?: string;
  readonly prefix?: string;
};

export interface Catalog {
  readonly namespaces: readonly Namespace[];
  readonly permit: Permit;
}

export async function loadCatalog(signal: AbortSignal): Promise<Catalog> {
  const { namespaces, grants } = await getJson<{ namespaces: Namespace[]; grants?: GrantJson[] }>(
    "/v1/namespaces",
    signal,
  );
  const complete = grants?.map((grant) => ({ namespace: null, prefix: "", ...grant }));
  return { namespaces, permit: complete === undefined ? EVERYTHING : permitOf("", complete) };
}
