/** An operator who takes cluster backups: each page from a random node, and again after a failure or a gap. */

import { KEY_ORDER_START, STARTING_OVER } from "../../../src/core/records/backup-entry.ts";
import { BackupPromise } from "../checkers/backups.ts";
import { urlOf } from "../client-call.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";
import { followBackup } from "../transactions/lists.ts";
import type { World } from "../world.ts";
import {
  askNode,
  isServing,
  type PageEntry,
  pageOf,
  RESPONSE_DELAY_MS,
  type Reply,
} from "./backup-requests.ts";

const PAGE_GAP_MAX_MS = 20;
const RETRY_MAX_MS = 600;

interface Backup {
  readonly id: number;
  readonly servers: readonly SimNode[];
  readonly random: SeededRandom;
  readonly promise: BackupPromise;
  readonly entries: PageEntry[];
  readonly judge: (entries: readonly PageEntry[]) => void;
  cursor: string | null;
}

export class Backups {
  readonly #world: World;
  readonly #random: SeededRandom;
  #faultsEndMs = 0;
  #begun = 0;
  #open = 0;

  constructor(world: World) {
    this.#world = world;
    this.#random = streamOf(world.options.seed, "backups");
  }

  /** Backups that have begun and are not complete. */
  get open(): number {
    return this.#open;
  }

  /** They begin within `durationMs`, and may overlap. */
  schedule(durationMs: number): void {
    const { clock, nodes, nowMs, options } = this.#world;
    this.#faultsEndMs = nowMs + durationMs;
    for (let left = options.backups ?? 0; left > 0; left--) {
      // Without a cursor, a backup begins in ring order.
      const cursor = (options.seed + left) % 4 === 0 ? null : KEY_ORDER_START;
      clock.after(this.#random.between(0, durationMs), () => this.begin(nodes, cursor));
    }
  }

  /** The backup goes on until it is complete, and is then checked. */
  begin(servers: readonly SimNode[], cursor: string | null): void {
    const id = this.#begun++;
    this.#open++;
    this.#world.count("backup begun");
    const promise = new BackupPromise(this.#world, `backup ${id}`);
    const judge: Backup["judge"] = this.#world.options.kinds?.transactions
      ? followBackup(this.#world, `backup ${id}`)
      : (entries) => promise.judge(entries);
    this.#ask({ id, servers, random: this.#random.fork(), promise, judge, entries: [], cursor });
  }

  #askLater(backup: Backup, withinMs: number): void {
    this.#world.clock.after(backup.random.between(0, withinMs), () => this.#ask(backup));
  }

  #ask(backup: Backup): void {
    const { clock, trace, nowMs } = this.#world;
    const { process } = backup.random.pick(backup.servers);
    if (!isServing(process)) {
      this.#askLater(backup, RETRY_MAX_MS);
      return;
    }
    backup.promise.excuseLosses();
    const query = backup.cursor === null ? "" : `cursor=${backup.cursor}`;
    trace.add(nowMs, `backup ${backup.id} at ${process.index} ${query}`);
    const request = new Request(urlOf(process.index, "/v1/cluster/backup/records", query));
    askNode(this.#world, process, request, (reply) => {
      clock.after(RESPONSE_DELAY_MS * (backup.id + 1), () => this.#take(backup, reply));
    });
  }

  #take(backup: Backup, { status, body }: Reply): void {
    const world = this.#world;
    const page = status === 200 && body !== null ? pageOf(body) : null;
    const what = page === null ? status : `${page.entries.length} keys, ${page.gaps.length} gaps`;
    world.trace.add(world.nowMs, `backup ${backup.id} got ${what}`);
    backup.promise.excuseLosses();
    if (![0, 200, 503].includes(status)) {
      world.violate("honest-responses", `backup ${backup.id} got the status ${status}: ${body}`);
    }
    if (page === null || page.gaps.length > 0) {
      world.count(page === null ? "backup page failed" : "backup page with a gap");
      this.#askLater(backup, RETRY_MAX_MS);
      return;
    }
    if (page.cursor === STARTING_OVER.cursor) {
      world.count("backup started over");
      backup.entries.length = 0;
    }
    if (page.cursor === null && backup.cursor?.startsWith(KEY_ORDER_START))
      world.count("backup completed in key order");
    backup.entries.push(...page.entries);
    backup.cursor = page.cursor;
    if (page.cursor !== null) {
      this.#askLater(backup, PAGE_GAP_MAX_MS);
      return;
    }
    this.#open--;
    world.count("backup completed");
    if (world.nowMs < this.#faultsEndMs) world.count("backup completed during faults");
    const moved = [...world.ledger.keys.values()].flatMap(({ moves }) => moves);
    if (moved.some(({ writes, endMs }) => writes.length > 1 && endMs >= backup.promise.startMs)) {
      world.count("backup while a key moved");
    }
    backup.judge(backup.entries);
  }
}
