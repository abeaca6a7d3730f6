/** Keeps the conditional writes of one key from being under way at two nodes at once, where both could win. */
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { within } from "../../env/worker.ts";
import type { Needs } from "../replica/context.ts";

/** How often a waiting write checks whether the node that it waits for still responds. */
export const CHECK_EVERY_MS = 50;

/** Consecutive writes of one key that go to the same node. That node orders them, so they run together. */
interface Group {
  readonly node: NodeId;
  writes: number;
  readonly ended: PromiseWithResolvers<void>;
}

export interface Turn {
  /** Null if the write may begin now. Otherwise it resolves when it may, or at the deadline. */
  readonly ready: Promise<void> | null;
  /** REQUIRES: called exactly once, however the write ends. */
  end(): void;
}

export class Turns {
  readonly #r: Needs<"env" | "peerTimes">;
  /** By key id, oldest first. A key is here only while writes of it are, and admission limits those. */
  readonly #groups = new Map<string, Group[]>();

  constructor(r: Needs<"env" | "peerTimes">) {
    this.#r = r;
  }

  take({ id }: Key, node: NodeId, deadlineMs: number): Turn {
    const groups = this.#groups.get(id) ?? [];
    this.#groups.set(id, groups);
    if (groups.at(-1)?.node !== node) {
      groups.push({ node, writes: 0, ended: Promise.withResolvers() });
    }
    const group = groups.at(-1) as Group;
    group.writes++;
    const rivals = groups.filter((earlier) => earlier.node !== node);
    return {
      ready: rivals.length === 0 ? null : this.#outlast(rivals, deadlineMs),
      end: () => {
        if (--group.writes > 0) return;
        groups.splice(groups.indexOf(group), 1);
        if (groups.length === 0) this.#groups.delete(id);
        group.ended.resolve();
      },
    };
  }

  /** A silent node is not waited for: its writes would end only at their deadlines, and the key must stay writable. */
  async #outlast(rivals: readonly Group[], deadlineMs: number): Promise<void> {
    const { env, peerTimes } = this.#r;
    for (const rival of rivals) {
      while (rival.writes > 0 && !peerTimes.isSilent(rival.node)) {
        const leftMs = Math.ceil(deadlineMs - env.clock.monotonicMs());
        if (leftMs <= 0) return;
        await within(env.clock, Math.min(leftMs, CHECK_EVERY_MS), rival.ended.promise);
      }
    }
  }
}
