/** Rivals: two clients put under the same condition at the same moment, at members of one machine. */
import { BODY_BYTES_UNTIMED } from "../../../src/core/base/limits.ts";
import type { KeyResponse } from "../client-call.ts";
import type { Op } from "../history.ts";
import type { KeyState } from "../key-state.ts";
import { copiesOf } from "../ring/owner-sets.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import { defaultTerms, majority, STRICT_READ } from "../terms.ts";
import type { Desk } from "./desk.ts";
import { read } from "./reads.ts";
import { write } from "./writes.ts";

/** The share of rivals whose body is too long for a member to wait for it. */
const LONG_SHARE = 0.3;

export function scheduleRivals(desk: Desk, durationMs: number): void {
  const { clock, options, ledger } = desk.world;
  const random = streamOf(options.seed, "rivals");
  for (let left = options.channel?.rivals ?? 0; left > 0; left--) {
    clock.after(random.between(0, durationMs), () => {
      const node = desk.pickNode(random);
      if (desk.stopped || node === null) return;
      const key = random.pick([...ledger.keys.values()]);
      const terms = { query: STRICT_READ, needed: majority(copiesOf(key)), strict: true };
      read(desk, { key, node, terms, onResponse: (found) => compete(desk, random, key, found) });
    });
  }
}

function compete(desk: Desk, random: SeededRandom, key: KeyState, found: KeyResponse | null): void {
  const { world } = desk;
  const { nodes } = random.pick(world.nodes.filter((one) => one.machine.nodes.length > 1)).machine;
  const members = nodes.filter(({ alive }) => alive);
  if (desk.stopped || members.length === 0 || found === null || found.status > 404) return;
  const { etag, values: matched } = found;
  const condition =
    etag === null ? { name: "if-none-match", value: "*" } : { name: "if-match", value: etag };
  const terms = defaultTerms(copiesOf(key), key.isStrict);
  const winners: Op[] = [];
  world.count("rivals");
  for (const { index: node } of [random.pick(members), random.pick(members)]) {
    const id = world.ledger.ops.length;
    const onResponse = (response: KeyResponse | null): void => {
      if (response?.status !== 204 || winners.push(world.ledger.op(id)) < 2) return;
      world.channels?.writes.bothWon(winners[0] as Op, winners[1] as Op, key);
    };
    const bytes = random.chance(LONG_SHARE) ? BODY_BYTES_UNTIMED + 1 : 0;
    const call = { key, node, client: random.pick(desk.clients), known: null, bytes, terms };
    write(desk, { ...call, kind: "put", condition, matched, onResponse });
  }
}
