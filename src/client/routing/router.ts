/**
 * Puts a key's owner in front of the configured endpoints. The ordinary retry loop does the rest, so a routed request
 * is repeated, hedged or moved on under the same rules as any other.
 */

import { LAYOUT } from "../contract/wire.ts";
import type { exchange } from "../transport/attempt.ts";
import { createEndpoints, type Endpoints } from "../transport/endpoints.ts";
import { isSafeToRepeat, type RequesterOptions, type SendContext } from "../transport/request.ts";
import { IS_BROWSER, type Outgoing } from "../transport/upload.ts";
import { Directory, type DirectoryOptions } from "./directory.ts";
import { type Owner, siteOf } from "./owner-table.ts";

export type RouterOptions = RequesterOptions & DirectoryOptions;

/** The owners of one namespace, at one moment. */
export interface Routes {
  /** The configured endpoint that would get the request otherwise. */
  readonly via: string;
  readonly layout: number;
  /** Undefined if the key has no owner that may be used. */
  ownerOf(key: string): Owner | undefined;
}

export class Router {
  readonly #options: RouterOptions;
  readonly #directory: Directory;
  readonly #endpoints: Endpoints;
  readonly #configured: readonly string[];
  /** Where the access token may go. */
  readonly #sites: ReadonlySet<string>;

  constructor(options: RouterOptions) {
    this.#options = options;
    this.#directory = new Directory(options);
    this.#endpoints = createEndpoints(options.endpoints, options.world.nowMs, options.health);
    this.#configured = this.#endpoints.order(true);
    this.#sites = new Set(this.#configured.map(siteOf));
  }

  /** Undefined while the owners are unknown, or the best endpoint has yet to recover from a failure. */
  routes(namespace: string, isRepeatable: boolean): Routes | undefined {
    const via = this.#endpoints.order(isRepeatable)[0] as string;
    if (this.#options.health.has(via)) return undefined;
    const table = this.#directory.table(via, namespace);
    if (!table) return undefined;
    const isUsable = (owner: Owner): boolean =>
      owner.url === via ||
      (this.#sites.has(owner.site) && this.#directory.isConfirmed(owner, table, namespace));
    return { via, layout: table.layout, ownerOf: (key) => table.find(key, isUsable) };
  }

  /** Returns `context` itself, unless all keys of the request have one owner. */
  route(request: Outgoing, context: SendContext): SendContext {
    if (!request.subject) return context;
    const { namespace, keys } = request.subject;
    const routes = this.routes(namespace, isSafeToRepeat(request));
    const owner = routes?.ownerOf(keys[0] ?? "");
    if (!routes || !owner || keys.some((key, i) => i > 0 && routes.ownerOf(key) !== owner))
      return context;
    // The CORS policy of 0.5.0, or of a proxy, may not allow the header. Only a confirmed address has accepted it.
    const takesHeader = !IS_BROWSER || owner.url !== routes.via;
    const send: typeof exchange = async (world, sent, attempt) => {
      if (attempt.endpoint !== owner.url || !takesHeader)
        return await context.send(world, sent, attempt);
      const headers = { ...attempt.headers, [LAYOUT]: String(routes.layout) };
      const response = await context.send(world, sent, { ...attempt, headers });
      const newer = response.headers.get(LAYOUT);
      if (newer) this.#directory.noteLayout(routes.via, namespace, Number(newer));
      return response;
    };
    return { ...context, send, endpoints: this.#startingAt(owner, routes.via) };
  }

  /**
   * The owner takes the place of its machine's endpoint, which comes last, because it leads to the same member. A
   * failure counts for that endpoint too. Otherwise each member of a dead machine would have to fail a call of its own.
   */
  #startingAt({ url, machineUrl }: Owner, via: string): Endpoints {
    const endpoints = this.#endpoints;
    const isShared = machineUrl !== url && this.#configured.includes(machineUrl);
    return {
      ...endpoints,
      order: (isRepeatable) => {
        const all = endpoints.order(isRepeatable);
        if (all[0] !== via) return all;
        const others = all.filter((each) => each !== url && each !== machineUrl);
        return isShared ? [url, ...others, machineUrl] : [url, ...others];
      },
      failed: (endpoint, isDown) => {
        endpoints.failed(endpoint, isDown);
        if (isShared && endpoint === url) endpoints.failed(machineUrl, isDown);
      },
    };
  }
}
