/** A write is acknowledged once a quorum has it. Tests that inspect a node's files must wait for the other owners. */
import { ask, jsonOf, until } from "./requests.ts";
import type { ServeNode } from "./serve-node.ts";

/** With a replication factor of 3. */
const OTHER_OWNERS = 2;

interface RepairView {
  readonly antiEntropy: {
    readonly peers: readonly { readonly completedAtMs: number; readonly rows: number }[];
  };
}

/** Waits until every node has completed new anti-entropy rounds without differences. REQUIRES: no writes. */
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
