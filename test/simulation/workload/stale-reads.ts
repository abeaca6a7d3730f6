/** Gets with `stale=`: a client polls one key at one node, while the other clients write. */
import { copiesOf } from "../ring/owner-sets.ts";
import { majority, readTerms, STRICT_READ } from "../terms.ts";
import type { Desk } from "./desk.ts";
import { read } from "./reads.ts";

/** The share of operations that also start a poll. */
const POLL_SHARE = 0.06;
const GETS_MAX = 6;
/** The gets of one poll are spread over one of these times. Within the shortest they overlap, and share reads. */
const SPANS_MS = [5, 300, 2_000];
const STALE_SECONDS = [0, 0.002, 0.05, 0.3, 1, 60];

export function maybePoll(desk: Desk): void {
  const random = desk.staleReads;
  const { clock, ledger } = desk.world;
  if (!random.chance(POLL_SHARE)) return;
  const node = desk.pickNode(random);
  if (node === null) return;
  const key = random.pick([...ledger.keys.values()]);
  // Only a strict read can be proved too old.
  const asked = random.chance(0.7)
    ? { query: STRICT_READ, needed: majority(copiesOf(key)), strict: true }
    : readTerms(random, copiesOf(key), key.isStrict);
  const spanMs = random.pick(SPANS_MS);
  for (let left = random.integer(2, GETS_MAX); left > 0; left--) {
    const query = [asked.query, `stale=${random.pick(STALE_SECONDS)}`].filter(Boolean).join("&");
    // The client keeps the context, and may write with it later.
    const client = random.pick(desk.clients);
    clock.after(random.between(0, spanMs), () => {
      if (desk.stopped || !desk.world.node(node).alive) return;
      read(desk, { key, node, terms: { ...asked, query }, client });
    });
  }
}
