/** The clients. They get, put with and without a context, delete, list and send batches, at random nodes. */

import { scheduleContests } from "../full-disks/contests.ts";
import type { Op } from "../history.ts";
import type { KeyState } from "../key-state.ts";
import { KindClients } from "../kinds/kind-clients.ts";
import { keyNameOf, RULED_SPACE } from "../partition-keys.ts";
import { copiesOf } from "../ring/owner-sets.ts";
import { majority, readTerms, STRICT_READ, type Terms } from "../terms.ts";
import type { World } from "../world.ts";
import { batch, inSlice } from "./batches.ts";
import type { Client } from "./client.ts";
import { Desk } from "./desk.ts";
import { ACTIVE_SHARE, PERIODS } from "./periods.ts";
import { scheduleRaces } from "./races.ts";
import { countKeys, type Listing, list, listPage, type ReadCall, read } from "./reads.ts";
import { scheduleRivals } from "./rivals.ts";
import { maybePoll } from "./stale-reads.ts";
import { type WriteCall, write, writeConditionally } from "./writes.ts";

/** The longest gap between the two deletes of a key that is deleted twice. */
const TWICE_WITHIN_MS = 300;
/** In worlds with partition keys, the key that stays in `default`. */
const UNRULED_KEY = 4;

export class Workload {
  /** In worlds with atomic keys and counters, it sends all operations. */
  readonly kinds: KindClients | null;
  readonly #world: World;
  readonly #desk: Desk;

  constructor(world: World) {
    this.#world = world;
    this.#desk = new Desk(world);
    const { workload, namespace, kinds, partitionKeys } = world.options;
    this.kinds = kinds === undefined ? null : new KindClients(world, kinds);
    for (let i = 0; i < workload.keys; i++) {
      // Every other key is in the second namespace, if there is one.
      const second = namespace !== null && i % 2 === 1 ? namespace : null;
      const first = partitionKeys === undefined || i === UNRULED_KEY ? "default" : RULED_SPACE;
      const space = { name: second?.name ?? first, isStrict: second?.strict ?? false };
      world.ledger.addKey(keyNameOf(world.options, "key", i), space);
    }
  }

  /** Operations that have been neither answered nor given up. */
  get open(): number {
    return this.kinds?.open ?? this.#desk.calls.open;
  }

  /** Stops the scheduled operations. `read` and `write` still work. */
  stop(): void {
    this.#desk.stopped = true;
    if (this.kinds !== null) this.kinds.stopped = true;
  }

  read(call: ReadCall): void {
    if (this.kinds !== null) this.kinds.ask("get", call);
    else read(this.#desk, call);
  }

  /** Only the first page. */
  list(listing: Listing, node: number): void {
    listPage(this.#desk, listing, node, null);
  }

  count(call: Parameters<typeof countKeys>[1], onStatus: (status: number) => void): void {
    countKeys(this.#desk, call, onStatus);
  }

  inSlice(
    kind: "get" | "put",
    node: number,
    keys: readonly KeyState[],
    terms: Terms,
  ): readonly Op[] {
    return inSlice(this.#desk, kind, node, keys, terms);
  }

  write(call: Omit<WriteCall, "client">): void {
    if (this.kinds !== null) this.kinds.ask(call.kind, call);
    else write(this.#desk, { ...call, client: this.#desk.random.pick(this.#desk.clients) });
  }

  /**
   * Schedules all operations evenly over the next `durationMs`. Reaping worlds get idle gaps, because a tombstone is
   * not reaped while its key is in use.
   */
  schedule(durationMs: number): void {
    if (this.kinds !== null) {
      this.kinds.schedule(durationMs);
      return;
    }
    const { random } = this.#desk;
    const { options, clock } = this.#world;
    scheduleRaces(this.#desk, durationMs);
    scheduleRivals(this.#desk, durationMs);
    scheduleContests(this.#desk, durationMs);
    const periods = options.reaping === null ? 1 : PERIODS;
    const periodMs = durationMs / periods;
    const activeMs = periods === 1 ? periodMs : periodMs * ACTIVE_SHARE;
    for (let period = 1; period < periods; period++)
      this.#deleteMost(period * periodMs - periodMs + activeMs);
    let left = options.workload.operations;
    while (left > 0) {
      const burst = Math.min(left, random.integer(1, options.workload.burst));
      left -= burst;
      const atMs = random.below(periods) * periodMs + random.between(0, activeMs);
      const hot = random.chance(0.5) ? this.#desk.pickKey() : null;
      for (let i = 0; i < burst; i++) clock.after(atMs, () => this.#startOne(hot));
    }
  }

  /** Schedules strict reads at the keys' owners within `withinMs`, because damage is visible only briefly. */
  probe(keys: readonly KeyState[], withinMs: number): void {
    // Read repair would mend the damage before a watcher meets it.
    if (this.#world.options.watch !== undefined) return;
    // Worlds with transactions have more keys, and less time for each.
    const isSparing = this.kinds?.transactions != null && keys.length > 0;
    for (const key of isSparing ? [this.#desk.random.pick(keys)] : keys) {
      for (const node of key.owners) {
        this.#world.clock.after(this.#desk.random.between(0, withinMs), () => {
          if (this.#desk.stopped || !this.#world.node(node).alive) return;
          const needed = majority(copiesOf(key));
          this.read({ key, node, terms: { query: STRICT_READ, needed, strict: true } });
        });
      }
    }
  }

  /** Deletes most keys, so that there is something to reap in the idle gap. */
  #deleteMost(atMs: number): void {
    const { random } = this.#desk;
    const { clock, ledger, options } = this.#world;
    for (const key of ledger.keys.values()) {
      if (!random.chance(0.7)) continue;
      clock.after(atMs, () => this.#delete(key));
      if (!random.chance(options.workload.deletedTwice)) continue;
      clock.after(atMs + random.between(0, TWICE_WITHIN_MS), () => this.#delete(key));
    }
  }

  #delete(key: KeyState): void {
    const desk = this.#desk;
    const node = desk.pickNode();
    const client = desk.random.pick(desk.clients);
    const known = desk.random.chance(0.5) ? null : (client.known.get(key.name) ?? null);
    if (node !== null) write(desk, { kind: "delete", key, node, client, known });
  }

  #startOne(hot: KeyState | null): void {
    const desk = this.#desk;
    if (desk.stopped) return;
    const node = desk.pickNode();
    if (node === null) return;
    maybePoll(desk);
    const key = hot ?? desk.pickKey();
    const client = desk.random.pick(desk.clients);
    switch (desk.random.weighted(this.#world.options.workload.mix)) {
      case 0:
        write(desk, { kind: "put", key, node, client, known: null });
        break;
      case 1:
        write(desk, { kind: "put", key, node, client, known: desk.knownOf(client, key) });
        break;
      case 2: {
        const known = desk.random.chance(0.3) ? null : desk.knownOf(client, key);
        write(desk, { kind: "delete", key, node, client, known });
        break;
      }
      case 3:
        this.#readAndModify(key, node, client);
        break;
      case 4:
        list(desk, node);
        break;
      case 5:
        batch(desk, node, client);
        break;
      case 6:
        writeConditionally(desk, key, node, client);
        break;
      default:
        this.#writeWithRepeats(key, node, client);
    }
  }

  #writeWithRepeats(key: KeyState, node: number, client: Client): void {
    const desk = this.#desk;
    const kind = desk.random.chance(0.2) ? "delete" : "put";
    const known = desk.random.chance(0.5) ? desk.knownOf(client, key) : null;
    write(desk, { kind, key, node, client, known, repeats: true });
  }

  /** Read, modify, write: soon after the get, puts with its context at a random node. */
  #readAndModify(key: KeyState, node: number, client: Client): void {
    const desk = this.#desk;
    const terms = readTerms(desk.random, copiesOf(key), key.isStrict);
    read(desk, {
      key,
      node,
      terms,
      client,
      onResponse: (response) => {
        if (response === null || response.token === null || response.status >= 500) return;
        const at = desk.pickNode();
        if (desk.stopped || at === null || !desk.random.chance(0.3)) return;
        const known = client.known.get(key.name) ?? null;
        this.#world.clock.after(desk.random.between(0, 20), () => {
          if (desk.stopped || !this.#world.node(at).alive) return;
          write(desk, { kind: "put", key, node: at, client, known });
        });
      },
    });
  }
}
