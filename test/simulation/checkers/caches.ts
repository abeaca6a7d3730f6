/** Checks that caches match disks: reads each key at each owner with R = 1 and compares the response with the row. */
import { equalContexts } from "../../../src/core/records/context.ts";
import { decodeRecord } from "../../../src/core/records/record-codec.ts";
import type { KeyResponse } from "../client-call.ts";
import type { KeyState } from "../key-state.ts";
import type { Workload } from "../workload/workload.ts";
import type { World } from "../world.ts";

/** An owner that was just cut off may still have to confirm a row, and its requests may queue behind lost ones. */
const ASK_AGAIN_MS = 2_000;
const LIMIT_MS = 20_000;
/** An owner is its own nearest replica, so R = 1 returns its own copy. */
const OWN = { query: "r=1&conflict=siblings&sloppy=false", needed: 1, strict: true };

export async function judgeCaches(world: World, workload: Workload): Promise<void> {
  let open = 0;
  const ask = (key: KeyState, owner: number): void => {
    open++;
    const rowAsked = world.node(owner).rowOf(key);
    const onResponse = (response: KeyResponse | null): void => {
      open--;
      // A delayed write from the fault phase may have changed the row after the response was built.
      const hasChanged = world.node(owner).rowOf(key) !== rowAsked;
      if (response === null || response.status >= 500 || hasChanged) {
        open++;
        world.clock.after(ASK_AGAIN_MS, () => {
          open--;
          ask(key, owner);
        });
      } else if (!isAsOnDisk(world, key, owner, response)) {
        const text = `node ${owner} returns a value of ${key.name} that differs from its disk`;
        world.violate("cache-equals-rows", text);
      }
    };
    workload.read({ key, node: owner, terms: OWN, onResponse });
  };
  for (const key of world.ledger.keys.values()) for (const owner of key.owners) ask(key, owner);
  await world.clock.runUntil(() => open === 0, LIMIT_MS, "each owner returns its own copy");
}

function isAsOnDisk(world: World, key: KeyState, owner: number, response: KeyResponse): boolean {
  const row = world.node(owner).rowOf(key);
  const record = row === undefined ? null : decodeRecord(row.head, row.body);
  if (response.context === null) return record === null;
  // The 404 of a key without a row has an empty context.
  if (record === null)
    return response.context.length === 0 && response.live + response.deleted === 0;
  const shown = response.live + response.deleted;
  // A write that was executed twice is shown once.
  const writes = new Set(record.siblings.map((one) => world.ledger.opOf(one)));
  const isWhole = shown <= record.siblings.length && shown >= writes.size;
  return isWhole && equalContexts(response.context, record.context);
}
