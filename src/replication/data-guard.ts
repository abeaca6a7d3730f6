/** The checks that a peer's data message must pass before it is executed, and their refusals. */

import { PeerError, type WireValue } from "../cluster/peers/peer-channel.ts";
import type { NamespaceId, NodeId } from "../core/base/ids.ts";
import type { Key } from "../core/base/key.ts";
import type { ActiveLayout } from "../core/layout/active-layout.ts";
import { firstOwnerFor } from "../core/layout/fallbacks.ts";
import type { Needs } from "./replica/context.ts";
import { type Route, routeOf } from "./routing/route.ts";

type Deps = Needs<"hints" | "may" | "membership" | "refreshLayout" | "self">;

export class DataGuard {
  readonly #r: Deps;
  /** The newest layout, encoded, for a `stale_layout` refusal. */
  readonly #encodedLayout: () => WireValue;

  constructor(r: Deps, encodedLayout: () => WireValue) {
    this.#r = r;
    this.#encodedLayout = encodedLayout;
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
    if (firstOwnerFor(route.layout, route, route.owners.all, this.#r.self) === null)
      throw notOwner(route);
    if (this.#r.hints.isFull) throw hintsFull();
  }
}

/**
 * Whether a request of that older version means the current owners. Equal sets are not enough: after a shard moved from
 * A to B and back, A lacks what B acknowledged. So the test is whether any shard has moved since. A layout that was
 * never rebalanced does not record that, and the namespace may have been deleted.
 */
function isSameRing(
  held: ActiveLayout,
  version: number,
  namespace: NamespaceId | undefined,
): boolean {
  if (held.moved === 0 || version < held.moved || namespace === undefined) return false;
  return held.namespaceById(namespace) !== undefined;
}

export function tooOld(): PeerError {
  return new PeerError("refused", "expired", "The message is too old");
}

export function notOwner(route: Route): PeerError {
  return new PeerError(
    "refused",
    "not_home",
    `This node is no owner of partition ${route.partition}`,
  );
}

export function hintsFull(): PeerError {
  return new PeerError("refused", "overloaded", "This node's budget for hints is used up");
}

export function notReady(reason: string): PeerError {
  return new PeerError("refused", "not_ready", `Cannot do that yet: ${reason}`);
}

export function notFormed(): PeerError {
  return new PeerError(
    "refused",
    "not_formed",
    "This node accepts no writes until its layout is final",
  );
}

export function namespaceNotFound(): PeerError {
  return new PeerError("refused", "namespace_not_found", "This node knows no such namespace");
}
