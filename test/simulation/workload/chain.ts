/** An operator who adds restore points with the rules of `gyre backup`, and checks what each one would restore. */
import {
  type Parent,
  type PointSource,
  takePoint,
} from "../../../src/backup/repository/take-point.ts";
import {
  type BackupPositions,
  KEY_ORDER_START,
  type MemberPositions,
} from "../../../src/core/records/backup-entry.ts";
import { BackupPromise } from "../checkers/backups.ts";
import { urlOf } from "../client-call.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";
import type { World } from "../world.ts";
import {
  askNode,
  isServing,
  type Page,
  type PageEntry,
  pageOf,
  RESPONSE_DELAY_MS,
  type Reply,
} from "./backup-requests.ts";

const PATH = "/v1/cluster/backup";
const RETRY_MAX_MS = 600;
const PAUSE_MAX_MS = 300;
/** Healing can take minutes, in which little changes. */
const POINTS_MAX = 80;
/** A value that expires this close to the comparison may be in only one of the two backups. */
const EXPIRY_MARGIN_MS = 10_000;

/** What a restore would load, by key. */
type Image = ReadonlyMap<string, PageEntry>;

interface Last extends Parent {
  readonly image: Image;
  /** When the full point began, in virtual time. */
  readonly chainStartMs: number;
  readonly increments: number;
}

export class Chain {
  /** A directed schedule may hold a point up before or after its pages. */
  readonly gates: { before?: Promise<void>; after?: Promise<void> } = {};
  readonly #world: World;
  readonly #servers: readonly SimNode[];
  readonly #random: SeededRandom;
  #last: Last | null = null;
  #points = 0;
  #isFinishing = false;
  #running: Promise<void> = Promise.resolve();

  constructor(world: World, servers: readonly SimNode[]) {
    this.#world = world;
    this.#servers = servers;
    this.#random = streamOf(world.options.seed, "chain");
  }

  /** Adds points in the background, often enough for increments between reapings. */
  start(): void {
    const pauseMaxMs = Math.min(
      PAUSE_MAX_MS,
      (this.#world.options.reaping?.graceMs ?? Infinity) / 6,
    );
    const run = async (): Promise<void> => {
      while (!this.#isFinishing && this.#points < POINTS_MAX) {
        await this.addPoint();
        await this.#sleep(pauseMaxMs);
      }
    };
    this.#running = run().catch((error: unknown) => this.#world.violate("run", String(error)));
  }

  /** Adds a last point, and compares the chain with a full backup. REQUIRES: the cluster is at rest. */
  async finish(): Promise<void> {
    this.#isFinishing = true;
    let isOver = false;
    const comparing = this.#running
      .then(() => this.compareAtRest())
      .finally(() => {
        isOver = true;
      });
    await this.#world.clock.runUntil(() => isOver, 60_000, "the last restore point is complete");
    await comparing;
  }

  async compareAtRest(): Promise<void> {
    const world = this.#world;
    const { image, increments } = await this.addPoint();
    const { image: full } = await new Chain(world, this.#servers).addPoint();
    if (increments > 0) world.count("increments compared at rest");
    const lastingMs = world.clock.wallMs() + EXPIRY_MARGIN_MS;
    const lasting = (entry?: PageEntry): string =>
      (entry?.values ?? []).filter((_, at) => (entry?.expiries[at] || Infinity) > lastingMs).join();
    for (const name of new Set([...image.keys(), ...full.keys()])) {
      const [ours, theirs] = [lasting(image.get(name)), lasting(full.get(name))];
      if (ours === theirs) continue;
      world.violate(
        "backups",
        `the chain has ops [${ours}] of ${name}, and a full backup [${theirs}]`,
      );
    }
  }

  async addPoint(): Promise<Last> {
    const world = this.#world;
    const name = `point ${this.#points++}`;
    const promise = new BackupPromise(world, name);
    const last = this.#last;
    let image = new Map<string, PageEntry>();
    const seen = new Set<string>();
    const source: PointSource = {
      positions: async () => JSON.parse(await this.#ask(`${PATH}/positions`)) as BackupPositions,
      begin: async (whyFull) => {
        world.trace.add(world.nowMs, `${name} is ${whyFull ?? "an increment"}`);
        image = new Map(whyFull === null ? last?.image : []);
        await this.gates.before;
      },
      page: async (since, cursor) => {
        const page = await this.#page(promise, since, cursor);
        for (const entry of page.entries) {
          if (entry.values.length > 0) image.set(entry.name, entry);
          else if (image.delete(entry.name)) seen.add("increment with a deletion");
        }
        if (page.incomplete?.length) seen.add("increment with a missing member");
        if (page.cursor === null) await this.gates.after;
        return { ...page, entries: page.entries.length };
      },
    };
    const { start, whyFull, positions, chainEntries } = await takePoint(
      source,
      last ?? "the first",
    );
    const { fromMs: startedAtMs, forced, starts } = start as BackupPositions;
    const parent = whyFull === null ? last : null;
    this.#last = {
      ...{
        image,
        startedAtMs,
        forced,
        starts,
        positions,
        chainEntries,
        fullAtMs: parent?.fullAtMs ?? startedAtMs,
      },
      chainStartMs: parent?.chainStartMs ?? promise.startMs,
      increments: parent === null ? 0 : parent.increments + 1,
    };
    const moves = [...world.ledger.keys.values()].flatMap((key) => key.moves);
    if (moves.some(({ writes, endMs }) => writes.length > 1 && endMs >= promise.startMs)) {
      seen.add("increment while a key moved");
    }
    for (const event of parent === null ? ["full point"] : ["increment", ...seen])
      world.count(event);
    promise.judge([...image.values()], this.#last.chainStartMs);
    return this.#last;
  }

  /** Asks until there is no gap. */
  async #page(
    promise: BackupPromise,
    since: MemberPositions | null,
    cursor: string | null,
  ): Promise<Page> {
    for (;;) {
      promise.excuseLosses();
      const page = pageOf(
        since === null
          ? await this.#ask(`${PATH}/records`, `cursor=${cursor ?? KEY_ORDER_START}`)
          : await this.#ask(`${PATH}/changes`, "", JSON.stringify({ since, cursor })),
      );
      promise.excuseLosses();
      const { entries, gaps, incomplete } = page;
      const what = entries.map(({ name, values }) => `${name}=${values}`).join(" ");
      const lacks = `${gaps.length} gaps, ${incomplete?.length} missing`;
      if (what !== "" || page.cursor === null)
        this.#world.trace.add(this.#world.nowMs, `page ${what}, ${lacks}`);
      if (gaps.length === 0) return page;
      await this.#sleep(RETRY_MAX_MS);
    }
  }

  /** Asks random nodes until one responds with 200. */
  async #ask(path: string, query = "", body?: string): Promise<string> {
    const world = this.#world;
    for (; ; await this.#sleep(RETRY_MAX_MS)) {
      const { process } = this.#random.pick(this.#servers);
      if (!isServing(process)) continue;
      const init = body === undefined ? {} : { method: "POST", body };
      const request = new Request(urlOf(process.index, path, query), init);
      const reply = await new Promise<Reply>((resolve) => {
        askNode(world, process, request, (given) => {
          world.clock.after(RESPONSE_DELAY_MS, () => resolve(given));
        });
      });
      if (reply.status === 200 && reply.body !== null) return reply.body;
      if (![0, 200, 503].includes(reply.status)) {
        world.violate("honest-responses", `${path} got the status ${reply.status}: ${reply.body}`);
      }
    }
  }

  #sleep(withinMs: number): Promise<void> {
    return new Promise((resolve) =>
      this.#world.clock.after(this.#random.between(0, withinMs), resolve),
    );
  }
}
