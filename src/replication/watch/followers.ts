/** The hub's followers. Each runs while some watcher needs its source (rule 8 of docs/internals/watch.md). */
import { assert } from "../../core/base/assert.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Follower } from "./follower.ts";

export class Followers {
  readonly #start: (source: NodeId) => Follower;
  readonly #running = new Map<NodeId, { readonly follower: Follower; watchers: number }>();

  constructor(start: (source: NodeId) => Follower) {
    this.#start = start;
  }

  /** The caller must release the result once. */
  acquire(sources: readonly NodeId[]): readonly Follower[] {
    return sources.map((source) => {
      const shared = this.#running.get(source) ?? { follower: this.#start(source), watchers: 0 };
      this.#running.set(source, shared);
      shared.watchers++;
      return shared.follower;
    });
  }

  release(followers: readonly Follower[]): void {
    for (const follower of followers) {
      const shared = this.#running.get(follower.source);
      assert(shared?.follower === follower, "only a running follower is released");
      if (--shared.watchers > 0) continue;
      follower.stop();
      this.#running.delete(follower.source);
    }
  }
}
