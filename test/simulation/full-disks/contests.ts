/** Writes of one key that overlap at one node, while a commit of its coordinator fails. */
import { judgeWinners } from "../checkers/conditions.ts";
import type { KeyResponse } from "../client-call.ts";
import type { Op } from "../history.ts";
import type { KeyState } from "../key-state.ts";
import { copiesOf } from "../ring/owner-sets.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import { defaultTerms, majority, STRICT_READ } from "../terms.ts";
import type { Desk } from "../workload/desk.ts";
import { read } from "../workload/reads.ts";
import { type WriteCall, write } from "../workload/writes.ts";

const RACE_SHARE = 0.6;

interface Contest {
  readonly desk: Desk;
  readonly random: SeededRandom;
  readonly key: KeyState;
  readonly node: number;
  /** What a strict get at the node has just returned, and how long it took. */
  readonly found: KeyResponse;
  readonly readMs: number;
  /** When the faults end. */
  readonly endMs: number;
}

/** Draws from its own random stream. */
export function scheduleContests(desk: Desk, durationMs: number): void {
  const { clock, options } = desk.world;
  const random = streamOf(options.seed, "contests");
  const endMs = desk.world.nowMs + durationMs;
  for (let left = options.fullDisks?.contests ?? 0; left > 0; left--) {
    clock.after(random.between(0, durationMs), () => begin(desk, random, endMs));
  }
}

function begin(desk: Desk, random: SeededRandom, endMs: number): void {
  const { world } = desk;
  const node = desk.pickNode(random);
  if (desk.stopped || node === null) return;
  const key = random.pick([...world.ledger.keys.values()]);
  const terms = { query: STRICT_READ, needed: majority(copiesOf(key)), strict: true };
  const startMs = world.nowMs;
  const onResponse = (found: KeyResponse | null): void => {
    if (found === null || found.status > 404) return;
    const contest = { desk, random, key, node, found, readMs: world.nowMs - startMs, endMs };
    if (random.chance(RACE_SHARE)) race(contest);
    else retryAmongWrites(contest);
  };
  read(desk, { key, node, terms, onResponse });
}

/** The racers start within one read of each other, so a later one's read can miss what an earlier one writes. */
function race(contest: Contest): void {
  const { desk, random, key } = contest;
  const { world } = desk;
  const winners: Op[] = [];
  const mayHaveFailed = world.options.fullDisks?.isCalm !== true;
  world.count("race at one node");
  soon(contest, () => failNextCommit(contest));
  for (let left = random.integer(2, 4); left > 0; left--) {
    soon(contest, () => {
      const id = world.ledger.ops.length;
      const onResponse = (response: KeyResponse | null): void => {
        if (response?.status !== 204) return;
        const op = world.ledger.op(id);
        for (const other of winners) judgeWinners(desk.report, key, [other, op], mayHaveFailed);
        winners.push(op);
      };
      send(contest, { ...conditionOf(contest), onResponse });
    });
  }
}

/** The retry can find a tombstone at another owner, and an uncommitted put at its coordinator. */
function retryAmongWrites(contest: Contest): void {
  const { desk, random, key } = contest;
  const onLost = (retry: () => void): void => {
    desk.world.count("retry among writes");
    retry();
    soon(contest, () => {
      failNextCommit(contest);
      send(contest, {});
    });
  };
  send(contest, { ...(random.chance(0.7) && conditionOf(contest)), repeats: true, onLost });
  soon(contest, () => send(contest, { kind: "delete", node: random.pick(key.owners) }));
}

function conditionOf({ found: { etag, values } }: Contest): Partial<WriteCall> {
  const condition =
    etag === null ? { name: "if-none-match", value: "*" } : { name: "if-match", value: etag };
  return { condition, matched: values };
}

/** A put at the contest's node, unless `call` says otherwise. */
function send({ desk, random, key, node }: Contest, call: Partial<WriteCall>): void {
  if (desk.stopped || !desk.world.node(call.node ?? node).alive) return;
  const terms = defaultTerms(copiesOf(key), key.isStrict);
  const client = random.pick(desk.clients);
  write(desk, { kind: "put", key, node, client, known: null, terms, ...call });
}

function soon({ desk, random, readMs }: Contest, act: () => void): void {
  desk.world.clock.after(random.between(0, readMs), act);
}

/** At the node, or at one of the owners to which it may forward. */
function failNextCommit({ desk, random, key, node, endMs }: Contest): void {
  const { disk } = desk.world.node(key.owners.includes(node) ? node : random.pick(key.owners));
  if (desk.world.nowMs < endMs) disk.fullCommits = Math.max(1, disk.fullCommits);
}
