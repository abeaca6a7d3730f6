/** Shows the checker of passed writes what the disks and the network of a world see. */
import { MESSAGES_PATH } from "../../../src/cluster/peers/auth/peer-auth.ts";
import type { WireFields } from "../../../src/cluster/peers/wire/peer-channel.ts";
import { decodeRequest } from "../../../src/cluster/peers/wire/peer-codec.ts";
import { isBelowQuorum } from "../../../src/core/layout/consistency.ts";
import { FORWARD } from "../../../src/replication/messages/forward-message.ts";
import { isConditional } from "../../../src/replication/replica/precondition.ts";
import { RelayedWrites } from "../checkers/relayed-writes.ts";
import { isHintSideTable } from "../holdings.ts";
import type { World } from "./channel-world.ts";
import type { Homes } from "./homes.ts";

export function watchWrites(world: World, homes: Homes): RelayedWrites {
  const { ledger, network, hasher } = world;
  const writes = new RelayedWrites({
    nowMs: () => world.nowMs,
    machineOf: (node) => world.node(node).machine.index,
    homeOf: (key, node) => homes.of(key, node),
    hasResponded: (node, sinceMs) => homes.hasResponded(node, sinceMs),
    report: (checker, text) => world.violate(checker, text),
    count: (event) => world.count(event),
  });
  const { onMinted, onWrote } = ledger;
  ledger.onMinted = (op, key, minted) => {
    onMinted(op, key, minted);
    writes.executed(op, key, minted.mint.node);
  };
  ledger.onWrote = (node, row) => {
    onWrote(node, row);
    const isHint = "sideTable" in row && isHintSideTable(row.sideTable as string);
    const key = ledger.keyOf(row);
    if (isHint && row.minted !== null && key !== undefined) writes.stoodIn(key, node);
  };
  network.onRequest = (from, to, { path, body }) => {
    if (path !== MESSAGES_PATH) return;
    const { flat } = decodeRequest(body);
    for (let at = 0; at < flat.length; at += 3) {
      if (flat[at] !== FORWARD.id) continue;
      const fields = flat[at + 2] as WireFields;
      const { request } = FORWARD.request.decode(fields, hasher, world.node(from).id);
      const { content, consistency } = request;
      const isForJudge = isConditional(request) && !isBelowQuorum(consistency);
      // A put's metadata is its id.
      const id = content.deleted ? ledger.opOfDigest(content.idempotencyKey) : content.metadata;
      if (id !== "") writes.forwarded(Number(id), from, to, isForJudge);
    }
  };
  return writes;
}
