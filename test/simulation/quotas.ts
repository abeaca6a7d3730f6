/** Worlds whose namespaces are above their quota during the faults, whenever a node has counted a value in them. */
import { drawKinds } from "./draw-kinds.ts";
import { drawSmoke } from "./draw-smoke.ts";
import { askAndWait, FORM_LIMIT_MS } from "./forming.ts";
import type { KindOptions, SimOptions } from "./options.ts";
import type { World } from "./world.ts";

/** Only the repeat of a write whose key has shrunk since needs its receipt. A deleted key stays so, hence several. */
const CLIENTS = {
  atomicKeys: 3,
  operations: 70,
  mix: [2, 6, 1, 6, 1, 1],
} satisfies Partial<KindOptions>;

export function drawQuota(seed: number): SimOptions {
  const drawn = (seed % 2 === 0 ? drawKinds : drawSmoke)(seed);
  const { kinds } = drawn;
  return { ...drawn, ...(kinds && { kinds: { ...kinds, ...CLIENTS } }), hasQuotas: true };
}

/** Returns once every node has the setting. */
export async function setQuotas(world: World, bytesMax: number | null): Promise<void> {
  const init = { method: "PUT", body: JSON.stringify({ bytesMax }) };
  const endMs = world.nowMs + FORM_LIMIT_MS;
  for (const space of new Set([...world.ledger.keys.values()].map((key) => key.space))) {
    for (const { index } of world.present) {
      const path = `/v1/namespaces/${space}`;
      while (
        !world.node(index).alive ||
        (await askAndWait(world, index, path, init)).status >= 300
      ) {
        if (world.nowMs >= endMs)
          throw new Error(`node ${index} did not set the quota of ${space}`);
        await world.clock.run(world.nowMs + 250);
      }
    }
  }
}
