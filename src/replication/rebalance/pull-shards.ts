/** Lets a node that is rebuilding or catching up fetch whole shards in the way that a new owner does. */
import type { PullShards } from "../anti-entropy/round-parts.ts";
import { type CopyParts, copyShards, inLanes } from "./shard-copy.ts";

export function shardPuller(r: CopyParts["r"]): PullShards {
  return async (parts, layout, shards, source) => {
    const held = shards.filter(({ policy, partition }) =>
      layout.owners(policy, partition).writes[0].includes(source),
    );
    let rows = 0;
    let isCutShort = false;
    await inLanes(held, async (batch) => {
      const copied = await copyShards({ ...parts, r }, layout, batch, source);
      rows += copied.rows;
      isCutShort ||= copied.isSilent;
      return !copied.isSilent;
    });
    return { rows, isCutShort };
  };
}
