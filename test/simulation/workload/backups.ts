/** An operator who takes cluster backups: each page from a random node, and again after a failure or a gap. */
import { utf8Encode } from "../../../src/core/base/bytes.ts";
import { type BackupPageHead, decodeBackupEntry } from "../../../src/core/records/backup-entry.ts";
import { type BackedUpKey, BackupPromise } from "../checkers/backups.ts";
import { urlOf } from "../client-call.ts";
import { idOfValue } from "../history.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";
import type { World } from "../world.ts";

const PAGE_GAP_MAX_MS = 20;
const RETRY_MAX_MS = 600;
/** How often the operator checks whether the node that it waits for has died. */
const CONNECTION_POLL_MS = 250;
/** Responses are handled a moment later, in an order that does not depend on the runtime's streams. */
const RESPONSE_DELAY_MS = 0.01;

interface Backup {
  readonly id: number;
  readonly servers: readonly SimNode[];
  readonly random: SeededRandom;
  readonly promise: BackupPromise;
  readonly entries: BackedUpKey[];
  cursor: string | null;
}

/** `body` is null if the connection broke. */
interface Reply {
  readonly status: number;
  readonly body: string | null;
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
      clock.after(this.#random.between(0, durationMs), () => this.begin(nodes));
    }
  }

  /** The backup goes on until it is complete, and is then checked. */
  begin(servers: readonly SimNode[]): void {
    const id = this.#begun++;
    this.#open++;
    this.#world.count("backup begun");
    const promise = new BackupPromise(this.#world, `backup ${id}`);
    this.#ask({ id, servers, random: this.#random.fork(), promise, entries: [], cursor: null });
  }

  #askLater(backup: Backup, withinMs: number): void {
    this.#world.clock.after(backup.random.between(0, withinMs), () => this.#ask(backup));
  }

  #ask(backup: Backup): void {
    const { clock, trace, nowMs } = this.#world;
    const { process } = backup.random.pick(backup.servers);
    const node = process?.alive === true ? process.node : null;
    if (process === null || node === null) {
      this.#askLater(backup, RETRY_MAX_MS);
      return;
    }
    backup.promise.excuseLosses();
    const query = backup.cursor === null ? "" : `cursor=${backup.cursor}`;
    trace.add(nowMs, `backup ${backup.id} at ${process.index} ${query}`);
    const request = new Request(urlOf(process.index, "/v1/cluster/backup/records", query));
    let isOver = false;
    const end = (reply: Reply): void => {
      if (isOver) return;
      isOver = true;
      const delayMs = RESPONSE_DELAY_MS * (backup.id + 1);
      clock.after(delayMs, () => this.#take(backup, reply));
    };
    const poll = (): void => {
      if (!process.alive) end({ status: 0, body: null });
      else if (!isOver) clock.after(CONNECTION_POLL_MS, poll);
    };
    poll();
    process.deliver(async () => {
      const response = await node.fetch(request);
      const body = await response.text().catch(() => null);
      if (process.alive) end({ status: response.status, body });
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
    backup.promise.judge(backup.entries);
  }
}

/** Keys and values are ASCII, so their lengths in characters and in bytes are the same. */
function pageOf(body: string): Omit<BackupPageHead, "entries"> & { entries: BackedUpKey[] } {
  let at = 0;
  const take = (length: number): string => {
    at += length;
    return body.slice(at - length, at);
  };
  const line = (): string => take(body.indexOf("\n", at) + 1 - at);
  const head = JSON.parse(line()) as BackupPageHead;
  const entries = Array.from({ length: head.entries }, () => {
    const { namespace, key, siblings } = decodeBackupEntry(utf8Encode(line()));
    const live = siblings.filter(({ deleted }) => !deleted);
    return { namespace, name: key, values: live.map((one) => idOfValue(take(one.valueBytes))) };
  });
  return { ...head, entries };
}
