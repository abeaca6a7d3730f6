/** The checks that a peer's data message must pass before it is executed, and their refusals. */

import type { Handler } from "../cluster/peers/wire/control-message.ts";
import {
  type MessageContext,
  type MessageHandler,
  PeerError,
  type ServedMessage,
  type WireFields,
  type WireValue,
} from "../cluster/peers/wire/peer-channel.ts";
import { readInt } from "../cluster/peers/wire/wire-read.ts";
import type { NamespaceId, NodeId } from "../core/base/ids.ts";
import type { Key } from "../core/base/key.ts";
import type { ActiveLayout } from "../core/layout/active-layout.ts";
import { firstOwnerFor } from "../core/layout/fallbacks.ts";
import type { FetchWait } from "../storage/contract/read-ahead.ts";
import type { Checks, DataMessage, Guard } from "./messages/declaration.ts";
import {
  diskBehind,
  diskStalled,
  hintsFull,
  namespaceNotFound,
  notReady,
  tooOld,
} from "./messages/refusals.ts";
import { READ_AHEAD_SHARE } from "./messages/travel-time.ts";
import type { Needs } from "./replica/context.ts";
import { isOwnedHereAlone } from "./routing/plan.ts";
import { type Route, routeOf } from "./routing/route.ts";

type Deps = Needs<"env" | "hints" | "may" | "membership" | "refreshLayout" | "self" | "store">;

type ColdTerms = Pick<DataMessage<unknown, unknown>, "isAwaited" | "lateKeys">;

type Act = () => WireFields | Promise<WireFields>;

/** How long the cached keys of a message wait for its cold ones. Those then cost a second message each. */
const SPLIT_AFTER_MS = { message: 100, key: 2 };

export class DataGuard implements Guard {
  readonly #r: Deps;
  /** The newest layout, encoded, for a `stale_layout` refusal. */
  readonly #encodedLayout: () => WireValue;

  constructor(r: Deps, encodedLayout: () => WireValue) {
    this.#r = r;
    this.#encodedLayout = encodedLayout;
  }

  serve<Request, Response, Asked>(
    message: DataMessage<Request, Response, Asked>,
    handle: Handler<Request, Response>,
  ): ServedMessage {
    return this.serveEncoded(message, (request, context) => {
      const encode = (response: Response) => message.response.encode(response, request);
      const result = handle(request, context);
      return result instanceof Promise ? result.then(encode) : encode(result);
    });
  }

  serveEncoded<Request, Response, Asked>(
    message: DataMessage<Request, Response, Asked>,
    handle: Handler<Request, WireFields>,
  ): ServedMessage {
    const { layout, request: codec } = message;
    const { clock, hasher } = this.#r.env;
    const { store } = this.#r;
    const run = (
      request: Request,
      fields: WireFields,
      context: MessageContext,
    ): ReturnType<Act> => {
      if (layout === "none" || layout === "in-handler") return handle(request, context);
      const act = () => handle(request, context);
      return layout === "key-owners"
        ? this.checkKeys(message, versionOf(fields), namespaceOf(fields), context, act)
        : this.#checkShards(message, versionOf(fields), namespaceOf(fields), context, act);
    };
    const handler: MessageHandler = (fields, context) => {
      if (message.expires && store.isFlooded) throw diskStalled();
      if (layout === "same-version" || layout === "own-version") {
        // These requests can be large, so they are decoded only after these checks.
        const act = () => handle(codec.decode(fields, hasher, context.from), context);
        return this.#checkShards(message, versionOf(fields), undefined, context, act);
      }
      const request = codec.decode(fields, hasher, context.from);
      if (message.keysIn === undefined || !store.readAhead.isActive)
        return run(request, fields, context);
      const keys = message.keysIn(request, hasher);
      const use = message.isRead?.(fields) ? "read" : "write";
      const arrivedMs = clock.monotonicMs();
      // To the checks and the handler, the wait is like a delay in the network.
      return store.readAhead.before(keys, use, this.#waitOf(message, keys, context), (late) => {
        const waitedMs = clock.monotonicMs() - arrivedMs;
        const later = { ...context, waitedMs, timeoutMs: context.timeoutMs - waitedMs };
        if (message.expires) this.#refuseIfExpired(later);
        if (message.expires && store.isFlooded) throw diskStalled();
        if (late === null) return run(request, fields, later);
        if (message.lateKeys !== "in-handler" && !isWorthSplitting(message, keys, late, context))
          throw diskBehind();
        return run(request, fields, { ...later, lateKeys: late });
      });
    };
    return [message, handler];
  }

  #waitOf(message: ColdTerms, keys: readonly Key[], context: MessageContext): FetchWait {
    const queue = message.isAwaited ? "clients" : "replicas";
    const maxMs = context.mustNotWait ? 0 : context.timeoutMs * READ_AHEAD_SHARE;
    const { readAhead } = this.#r.store;
    if (message.lateKeys !== "left-out" || keys.every((key) => readAhead.isCold(key)))
      return { queue, maxMs };
    const splitAfterMs = SPLIT_AFTER_MS.message + SPLIT_AFTER_MS.key * keys.length;
    return { queue, maxMs, splitAfterMs };
  }

  /** The checks of a `key-owners` message. Nothing runs between them and `act`. */
  checkKeys(
    checks: Checks,
    version: number,
    namespace: NamespaceId,
    context: MessageContext,
    act: Act,
  ): ReturnType<Act> {
    const fetching = this.admit(version, context.from, namespace);
    if (fetching !== null) {
      return fetching.then(() => {
        if (checks.expires) this.#refuseIfExpired(context);
        return this.checkKeys(checks, version, namespace, context, act);
      });
    }
    if (checks.showsRows) this.refuseIfCopy();
    return act();
  }

  #checkShards(
    checks: Checks,
    version: number,
    namespace: NamespaceId | undefined,
    context: MessageContext,
    act: Act,
  ): ReturnType<Act> {
    const check = (): Promise<void> | null => {
      if (checks.showsRows) this.refuseIfCopy();
      if (checks.layout !== "own-version") return this.admit(version, context.from, namespace);
      const own = this.#r.membership.layout()?.version;
      if (own === version) return null;
      throw new PeerError("refused", "not_ready", `The layout is ${own}, not ${version}`);
    };
    const actAndRecheck = async (): Promise<WireFields> => {
      const response = await act();
      await check();
      return response;
    };
    const proceed: Act = () => {
      if (checks.expires) this.#refuseIfExpired(context);
      return checks.recheck ? actAndRecheck() : act();
    };
    return check()?.then(proceed) ?? proceed();
  }

  #refuseIfExpired({ diesMs }: MessageContext): void {
    if (this.#r.env.clock.monotonicMs() > diesMs) throw tooOld();
  }

  /** Peers would merge the rows of a database that may be an old copy. @throws PeerError refused `not_ready` */
  refuseIfCopy(): void {
    if (!this.#r.may.showRows) throw notReady("this node has just started");
  }

  /**
   * A response counts only if both sides agree on the owners. Returns null when this node has the message's layout
   * version, or a newer one under which no shard has moved. A message without a `namespace` needs the same version. If
   * the sender's layout is newer, returns a promise that fetches it. @throws PeerError refused `stale_layout`, with the
   * newer layout, when the sender's is too old.
   */
  admit(version: number, from: NodeId, namespace?: NamespaceId): Promise<void> | null {
    const held = this.#r.membership.layout();
    if (held !== undefined && held.version >= version) {
      this.#refuseIfOlder(held, version, namespace);
      return null;
    }
    return this.#r.refreshLayout(from).then(() => {
      const found = this.#r.membership.layout();
      if (found === undefined || found.version < version) {
        throw new PeerError("refused", "not_ready", `Cannot find layout ${version} yet`);
      }
      // The fetched layout may be newer than the sender's.
      this.#refuseIfOlder(found, version, namespace);
    });
  }

  #refuseIfOlder(held: ActiveLayout, version: number, namespace: NamespaceId | undefined): void {
    if (held.version === version || isSameRing(held, version, namespace)) return;
    throw new PeerError(
      "refused",
      "stale_layout",
      `Cannot respond under layout ${version}: the current layout is ${held.version}`,
      { detail: this.#encodedLayout() },
    );
  }

  route(key: Key): Route {
    const layout = this.#r.membership.layout();
    const route = layout === undefined ? undefined : routeOf(layout, key);
    if (route === undefined) throw namespaceNotFound();
    return route;
  }

  owner(key: Key): Route {
    const route = this.route(key);
    if (!route.owners.all.includes(this.#r.self)) throw notOwner(route);
    return route;
  }

  /** A fallback without space for hints refuses before anything is executed, so that the sender can try another. */
  ownerOrFallback(key: Key): void {
    const route = this.route(key);
    if (route.owners.all.includes(this.#r.self)) return;
    const owner = firstOwnerFor(route.layout, route, route.owners.all, this.#r.self);
    if (owner === null || isOwnedHereAlone(this.#r, route)) throw notOwner(route);
    if (this.#r.hints.isFull) throw hintsFull();
  }
}

/**
 * Whether to serve the keys that are not late. The response to a read that must not wait replaces that to its original,
 * which may be about to bring the cold keys. So it should not leave out most of them.
 */
function isWorthSplitting(
  { lateKeys }: ColdTerms,
  keys: readonly Key[],
  late: ReadonlySet<string>,
  { mustNotWait }: MessageContext,
): boolean {
  const served = keys.filter(({ id }) => !late.has(id)).length;
  return lateKeys === "left-out" && served >= (mustNotWait ? keys.length / 2 : 1);
}

function versionOf(fields: WireFields): number {
  return readInt(fields, 0, "layoutVersion", 1, Number.MAX_SAFE_INTEGER);
}

function namespaceOf(fields: WireFields): NamespaceId {
  return readInt(fields, 1, "namespace", 1, 0xffff_ffff) as NamespaceId;
}

/**
 * Whether a request of that older version means the current owners. Equal sets are not enough: after a shard moved from
 * A to B and back, A lacks what B acknowledged. So the test is whether any shard has moved since. A layout that was
 * never rebalanced does not record that, and the namespace may have been deleted.
 *
 * A namespace with transactions always needs the current version. The sender of an older one may not know that they
 * were enabled, and must not get rows with intents. So does one that is closed for a restore, or the sender would go on
 * serving it.
 */
function isSameRing(
  held: ActiveLayout,
  version: number,
  namespace: NamespaceId | undefined,
): boolean {
  if (held.moved === 0 || version < held.moved || namespace === undefined) return false;
  const entry = held.namespaceById(namespace);
  return entry !== undefined && entry.transactions !== true && entry.restoring === undefined;
}

export function notOwner(route: Route): PeerError {
  return new PeerError(
    "refused",
    "not_home",
    `This node is no owner of partition ${route.partition}`,
  );
}
