/**
 * The pooled connections of all processes, kept as runtimes/peer-transport/connection-pool.ts keeps plain ones. They matter only
 * once a NAT has forgotten some. Opening one takes no time.
 */
import type { ConnectionUse } from "../../src/env/transport.ts";

interface Process {
  readonly index: number;
  readonly alive: boolean;
}

export interface Connection {
  readonly from: Process;
  readonly to: number;
  /** Null while it carries a request. */
  idleSinceMs: number | null;
  /** It swallows its request, or the response, and neither end is told. */
  isDead: boolean;
  /** It has left the pool, and carries frames. */
  isUpgraded?: true;
}

export class Connections {
  /** The idle ones are in the order in which they became idle. */
  #open: Connection[] = [];

  /** The connection that was used last, or a new one. */
  take(from: Process, to: number, nowMs: number, { deadForMs }: ConnectionUse = {}): Connection {
    const idleMs = (one: Connection): number =>
      one.from === from && one.to === to && one.idleSinceMs !== null && !one.isUpgraded
        ? nowMs - one.idleSinceMs
        : -1;
    if (deadForMs === undefined) {
      const idle = this.#open.findLast((one) => idleMs(one) >= 0);
      if (idle !== undefined) {
        idle.idleSinceMs = null;
        return idle;
      }
    } else this.#open = this.#open.filter((one) => one.from.alive && idleMs(one) < deadForMs);
    const fresh = { from, to, idleSinceMs: null, isDead: false };
    this.#open.push(fresh);
    return fresh;
  }

  /** Its response has arrived. */
  release(connection: Connection, nowMs: number): void {
    this.close(connection);
    connection.idleSinceMs = nowMs;
    this.#open.push(connection);
  }

  close(connection: Connection): void {
    const at = this.#open.lastIndexOf(connection);
    if (at >= 0) this.#open.splice(at, 1);
  }

  /** A NAT in front of the node forgets its connections, in both directions. */
  forget(node: number, which: "all" | "idle"): void {
    for (const one of this.#open) {
      const isBehind = one.from.index === node || one.to === node;
      if (isBehind && (which === "all" || one.idleSinceMs !== null)) one.isDead = true;
    }
  }

  revive(): void {
    for (const one of this.#open) one.isDead = false;
  }
}
