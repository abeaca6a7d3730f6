/** Reads the hint counts that nodes report. */
import { ask, jsonOf } from "./requests.ts";
import type { ServeNode } from "./serve-node.ts";

interface Hints {
  readonly count: number;
  readonly bytes: number;
}

interface Hinting {
  readonly self: string;
  readonly nodes: readonly {
    readonly id: string;
    readonly state: string;
    readonly region: string;
    readonly hints: Hints;
  }[];
}

export async function viewOf(node: ServeNode): Promise<Hinting> {
  return jsonOf<Hinting>(await ask(`${node.url}/v1/cluster`));
}

/** The node's own count, as opposed to the gossiped counts of its peers. */
export async function ownHints(node: ServeNode): Promise<Hints> {
  const view = await viewOf(node);
  return view.nodes.find(({ id }) => id === view.self)?.hints ?? { count: -1, bytes: -1 };
}

export async function hintsAt(nodes: readonly ServeNode[]): Promise<number> {
  const counts = await Promise.all(nodes.map(ownHints));
  return counts.reduce((sum, { count }) => sum + count, 0);
}
