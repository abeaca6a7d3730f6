/**
 * Puts a key's owner in front of the configured endpoints. The ordinary retry loop does the rest, so a routed request
 * is repeated, hedged or moved on under the same rules as any other.
 */

import type { Route } from "../calls/call.ts";
import type { RequesterOptions } from "../calls/requester.ts";
import { LAYOUT } from "../contract/wire.ts";
import { type EndpointOrder, endpointOrder } from "../endpoints/endpoint-list.ts";
import { type EndpointState, stateOf } from "../endpoints/endpoint-state.ts";
import { isSafeToRepeat, type Link, type Outgoing } from "../transport/request.ts";
import { IS_BROWSER } from "../transport/upload.ts";
import { Directory } from "./directory.ts";
import { type Owner, siteOf } from "./owner-table.ts";

/** The owners of one namespace, at one moment. */
export interface Routes {
  /** The configured endpoint that would get the request otherwise. */
  readonly via: string;
  readonly layout: number;
  /** Undefined if the key has no owner that may be used. */
  ownerOf(key: string): Owner | undefined;
}

export class Router {
  readonly #link: Link;
  readonly #directory: Directory;
  readonly #order: EndpointOrder;
  readonly #configured: readonly string[];
  /** Where the access token may go. */
  readonly #sites: ReadonlySet<string>;

  constructor(options: RequesterOptions) {
    this.#link = options;
    this.#directory = new Directory(options);
    this.#order = endpointOrder(options, options.endpoints);
    this.#configured = this.#order(true).map(({ url }) => url);
    this.#sites = new Set(this.#configured.map(siteOf));
  }

  /** Undefined while the owners are unknown, or the best endpoint has yet to recover from a failure. */
  routes(namespace: string, isRepeatable: boolean): Routes | undefined {
    const { url: via, status } = this.#order(isRepeatable)[0] as EndpointState;
    if (status !== "healthy") return undefined;
    const table = this.#directory.table(via, namespace);
    if (!table) return undefined;
    const isUsable = (owner: Owner): boolean =>
      owner.url === via ||
      (this.#sites.has(owner.site) && this.#directory.isConfirmed(owner, table, namespace));
    return { via, layout: table.layout, ownerOf: (key) => table.find(key, isUsable) };
  }

  /** Undefined unless all keys of the request have one owner. */
  route(request: Outgoing): Route | undefined {
    if (!request.subject) return undefined;
    const { namespace, keys } = request.subject;
    const routes = this.routes(namespace, isSafeToRepeat(request));
    const owner = routes?.ownerOf(keys[0] ?? "");
    if (!routes || !owner || keys.some((key, i) => i > 0 && routes.ownerOf(key) !== owner))
      return undefined;
    // The CORS policy of a proxy may not allow the header. Only a confirmed address has accepted it.
    const takesHeader = !IS_BROWSER || owner.url !== routes.via;
    return {
      order: this.#startingAt(owner, routes.via),
      linkTo: ({ url }) =>
        url === owner.url && takesHeader ? this.#linkWithLayout(routes, namespace) : this.#link,
    };
  }

  /** Tells the owner by which layout it was chosen, and hears of a newer one. */
  #linkWithLayout({ via, layout }: Routes, namespace: string): Link {
    const { world, headers, scope, hasGivenFetch, batching, cluster, onHeaders } = this.#link;
    return {
      world,
      headers: { ...headers, [LAYOUT]: String(layout) },
      scope,
      hasGivenFetch,
      cluster,
      batching,
      onHeaders: (received) => {
        onHeaders(received);
        const newer = received.get(LAYOUT);
        if (newer) this.#directory.noteLayout(via, namespace, Number(newer));
      },
    };
  }

  /** The owner takes the place of its machine's endpoint, which comes last, because it leads to the same member. */
  #startingAt({ url, machineUrl }: Owner, via: string): EndpointOrder {
    const owner = stateOf(this.#link, url);
    const isShared = machineUrl !== url && this.#configured.includes(machineUrl);
    const machine = isShared ? stateOf(this.#link, machineUrl) : undefined;
    owner.machine = machine;
    return (isRepeatable) => {
      const all = this.#order(isRepeatable);
      if (all[0]?.url !== via) return all;
      const others = all.filter((each) => each.url !== url && each.url !== machineUrl);
      const rest = machine ? [...others, machine] : others;
      // It may have failed while the call was waiting for it.
      return owner.status === "healthy" ? [owner, ...rest] : [...rest, owner];
    };
  }
}
