/** A write is answered when a quorum has it. Who looks at the files of single nodes has to wait for the other owners. */
import { ask, jsonOf, until } from "./requests.ts";
import type { ServeNode } from "./serve-node.ts";

/** Of a key with three copies. */
const OTHER_OWNERS = 2;

interface RepairView {
  readonly antiEntropy: {
    readonly peers: readonly { readonly completedAtMs: number; readonly rows: number }[];
  };
}

/** Until each node has compared its rows with the other owners anew, and found them equal. REQUIRES: nobody writes. */
export async function untilOwnersAgree(nodes: readonly ServeNode[]): Promise<void> {
  const sinceMs = Date.now();
  for (const node of nodes) {
    await until(`${node.name} to agree with the other owners`, async () => {
      const { peers } = jsonOf<RepairView>(await ask(`${node.url}/v1/cluster`)).antiEntropy;
      const agrees = peers.every(
        ({ completedAtMs, rows }) => completedAtMs > sinceMs && rows === 0,
      );
      return agrees && peers.length >= OTHER_OWNERS ? true : undefined;
    });
  }
}
