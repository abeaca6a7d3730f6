/**
 * Lets the one node of a test store stand for a cluster of any size, in any regions
 * (docs/internals/embedding.md#the-test-store). A node refuses a region that has no member, and a request for more
 * replicas than there are nodes. So its requests are translated here, and the node still checks everything else.
 */
import { PLACEMENT_RULES, type PlacementPolicy } from "../../src/node.ts";
import type { ClientFetch } from "../http-server/listener.ts";

const { canonicalPolicyText, checkPolicy, isSamePolicy, replicationFactor } = PLACEMENT_RULES;

/** The only region that the node knows. */
export const REGION = "local";
const DEFAULT_PLACEMENT: PlacementPolicy = { n: 3 };
const NAMESPACE_PATH = /^\/v1\/namespaces(?:\/([^/]+))?$/;
/** An option `r` or `w` of a query. */
const COUNT_OPTION = /(?<=[?&][rw]=)\d+(?=&|$)/g;

/** A part of what the API says of a namespace. */
interface Namespace {
  readonly name: string;
  readonly kind: string;
  readonly policy: string;
  readonly placement: PlacementPolicy;
}

type Info = Parameters<ClientFetch>[1];

export class Placements {
  readonly #default: PlacementPolicy;
  /** By name, as the application sees them. */
  readonly #namespaces = new Map<string, Namespace>();
  /** The policies that have been used, by name. */
  readonly #policies = new Map<string, PlacementPolicy>();
  /** Requests about namespaces run one at a time, so that each sees what the one before has created. */
  #last: Promise<unknown> = Promise.resolve();

  /** `ofDefault`: the policy of `default` in the store's options. The node refuses an invalid one later. */
  constructor(ofDefault: unknown) {
    const placement = placementIn(ofDefault) ?? DEFAULT_PLACEMENT;
    const name = "default";
    this.#default = placement;
    this.#namespaces.set(name, { name, kind: "plain", policy: name, placement });
  }

  /** The replication factor with which the node must start. */
  get copies(): number {
    return replicationFactor(this.#default);
  }

  inFrontOf(node: ClientFetch): ClientFetch {
    return async (request, info) => {
      const { pathname, search } = new URL(request.url);
      const match = NAMESPACE_PATH.exec(pathname);
      if (match === null) return await node(request, this.#withCountsOfOne(pathname, search, info));
      // Read beforehand, so that a stalled upload holds up no other request.
      const body = request.method === "PUT" ? await jsonOf(request) : undefined;
      const name = decoded(match[1]);
      const response = this.#last.then(() => this.#administer(node, request, info, name, body));
      this.#last = response.catch(() => undefined);
      return await response;
    };
  }

  /** The node gets a count that it would refuse in a cluster too as it is. */
  #withCountsOfOne(path: string, search: string, info: Info): Info {
    if (search.search(COUNT_OPTION) < 0) return info;
    const namespace = this.#namespaces.get(decoded(path.split("/")[3]));
    if (namespace === undefined || namespace.kind === "atomic") return info;
    const copies = replicationFactor(namespace.placement);
    const query = search.replace(COUNT_OPTION, (count) =>
      Number(count) > 1 && Number(count) <= copies ? "1" : count,
    );
    const [rawPath] = (info.rawTarget ?? path).split("?");
    return { ...info, rawTarget: rawPath + query };
  }

  /** `name` is empty for the list of namespaces. */
  async #administer(
    node: ClientFetch,
    request: Request,
    info: Info,
    name: string,
    body: { readonly policy?: unknown } | undefined,
  ): Promise<Response> {
    const asked =
      typeof body?.policy === "string"
        ? this.#policies.get(body.policy)
        : placementIn(body?.policy);
    const policy = asked && this.#policyForNode(name, asked);
    const response = await node(policy ? withBody(request, { ...body, policy }) : request, info);
    if (request.method === "DELETE" && response.ok) this.#namespaces.delete(name);
    if (response.status === 409) return await this.#withOwnPolicy(response, name);
    if (!(response.ok && ["GET", "PUT"].includes(request.method))) return response;
    const json = (await response.json()) as Namespace & { readonly namespaces?: Namespace[] };
    if (request.method === "PUT" && !this.#namespaces.has(name)) this.#note(json, asked);
    const shown = json.namespaces
      ? { ...json, namespaces: json.namespaces.map((each) => this.#shown(each)) }
      : this.#shown(json);
    return withJson(response, shown);
  }

  /** The node's refusal of another policy would name the translated one. */
  async #withOwnPolicy(refusal: Response, name: string): Promise<Response> {
    const problem = (await refusal.clone().json()) as { readonly code: string };
    const present = this.#namespaces.get(name);
    if (problem.code !== "policy_fixed" || present === undefined) return refusal;
    const detail = `The namespace keeps its placement policy "${present.policy}" (${JSON.stringify(present.placement)})`;
    return withJson(refusal, { ...problem, detail });
  }

  /** Undefined if the node should see the policy as it was sent. It then also refuses a change of the placement. */
  #policyForNode(name: string, asked: PlacementPolicy): PlacementPolicy | "default" | undefined {
    if (isSamePolicy(asked, this.#default)) return "default";
    const present = this.#namespaces.get(name)?.placement ?? asked;
    if ("n" in asked || !isSamePolicy(asked, present)) return undefined;
    return { regions: { [REGION]: replicationFactor(asked) } };
  }

  #note(created: Namespace, asked: PlacementPolicy | undefined): void {
    const placement = asked ?? this.#default;
    const isDefault = isSamePolicy(placement, this.#default);
    const policy = isDefault ? "default" : canonicalPolicyText(placement);
    this.#policies.set(policy, placement);
    this.#namespaces.set(created.name, { ...created, policy, placement });
  }

  #shown(namespace: Namespace): Namespace {
    const { policy, placement } = this.#namespaces.get(namespace.name) ?? namespace;
    return { ...namespace, policy, placement };
  }
}

/** Undefined for the name of a policy, and for anything that the node must refuse. */
function placementIn(policy: unknown): PlacementPolicy | undefined {
  if (!isRecord(policy) || Object.keys(policy).length !== 1) return undefined;
  if (!("n" in policy || isRecord(policy["regions"]))) return undefined;
  const placement = policy as unknown as PlacementPolicy;
  return checkPolicy(placement) === null ? placement : undefined;
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Undefined for a body that the node must refuse. */
async function jsonOf(request: Request): Promise<Record<string, unknown> | undefined> {
  const json: unknown = await request
    .clone()
    .json()
    .catch(() => undefined);
  return isRecord(json) ? json : undefined;
}

function withBody({ url, method, headers, signal }: Request, body: object): Request {
  const init = { method, headers: withoutLength(headers), signal, body: JSON.stringify(body) };
  return new Request(url, init);
}

function withJson({ status, headers }: Response, json: object): Response {
  return new Response(`${JSON.stringify(json)}\n`, { status, headers: withoutLength(headers) });
}

function withoutLength(headers: Headers): Headers {
  const copy = new Headers(headers);
  copy.delete("content-length");
  return copy;
}

/** Empty for a missing or malformed segment of a path. */
function decoded(segment = ""): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return "";
  }
}
