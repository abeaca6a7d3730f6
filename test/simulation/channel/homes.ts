/** Knows the home member of each key, and since when each member has responded without interruption. */
import { parseNamespaceId } from "../../../src/core/base/ids.ts";
import { makeKey } from "../../../src/core/base/key.ts";
import { type ActiveLayout, compileLayout } from "../../../src/core/layout/active-layout.ts";
import { routeOf } from "../../../src/replication/routing/route.ts";
import { urlOf } from "../client-call.ts";
import type { KeyState } from "../key-state.ts";
import type { SimProcess } from "../sim-process.ts";
import type { World } from "./channel-world.ts";

/** Within this time members connect, read what a pause has left in their sockets, and notice their own readiness. */
const NOTICE_MS = 200;
const POLL_MS = 50;

export class Homes {
  readonly #world: World;
  /** When the process was first ready after its start or its last pause. */
  readonly #readyMs = new WeakMap<SimProcess, number>();
  #layout: ActiveLayout | null = null;

  constructor(world: World) {
    this.#world = world;
  }

  /** The key's home member on the machine of node `at`. REQUIRES: the cluster has formed, and does not rebalance. */
  of(key: KeyState, at: number): number {
    const { nodes, hasher } = this.#world;
    const document = this.#layout?.document ?? this.#world.node(0).layout;
    if (document === undefined) throw new Error("The cluster has no layout yet");
    this.#layout ??= compileLayout(document);
    const route = routeOf(this.#layout, makeKey(hasher, parseNamespaceId(key.namespace), key.name));
    if (route === undefined) throw new Error(`The layout lacks the namespace of ${key.name}`);
    const home = this.#layout.memberFor(this.#world.node(at).id, route.policy, route.partition);
    return nodes.findIndex(({ id }) => id === home);
  }

  /** Whether the member has been ready and running from before this time until now. */
  hasResponded(index: number, sinceMs: number): boolean {
    const { process } = this.#world.node(index);
    if (process?.alive !== true) return false;
    return (this.#readyMs.get(process) ?? Number.POSITIVE_INFINITY) + NOTICE_MS <= sinceMs;
  }

  follow(process: SimProcess): void {
    let pauses = 0;
    const ask = async (pausesThen: number): Promise<void> => {
      const response = await process.node?.fetch(new Request(urlOf(process.index, "/readyz", "")));
      if (pauses !== pausesThen) return;
      if (response?.ok === true) this.#readyMs.set(process, this.#world.nowMs);
      else poll(pausesThen);
    };
    const poll = (pausesThen: number): void => {
      process.clock.after(POLL_MS, () => void ask(pausesThen));
    };
    process.onStall = () => {
      this.#readyMs.delete(process);
      poll(++pauses);
    };
    poll(pauses);
  }
}
