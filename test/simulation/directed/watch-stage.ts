/** What the schedules of watch add to the stage: readers, and rules for the messages of watch. */
import { CHANGES_RING_KEYS } from "../../../src/core/base/limits.ts";
import type { SimOptions, WatchOptions } from "../options.ts";
import { STRICT_READ } from "../terms.ts";
import { readersCatchUp } from "../watch/catch-up.ts";
import type { WatchPlan } from "../watch/events.ts";
import { Reader } from "../watch/reader.ts";
import { WatchBook } from "../watch/watch-book.ts";
import { A, B, C, D, type Schedule, WORKLOAD } from "./schedule.ts";
import type { Stage } from "./stage.ts";
import type { Match, Rule } from "./traffic.ts";

/** Several round trips, and far less than any timeout. */
const MOMENT_MS = 60;

export const OWNERS = [A, B, C] as const;
export const ONE_ACK = "consistency=one&sloppy=false";

/** Four keys, and no reader that acts at random. */
export function watchWorld(watch: Partial<WatchOptions> = {}): Partial<SimOptions> {
  return {
    requestTimeoutMs: 5_000,
    outOfReach: 0,
    workload: { ...WORKLOAD, keys: 4 },
    watch: {
      readers: 0,
      stayMs: 0,
      hasToken: false,
      ringKeys: CHANGES_RING_KEYS,
      limits: {},
      ...watch,
    },
  };
}

/** The questions of confirmed reads to these owners, and their responses. */
export function confirms(...owners: number[]): Match {
  return ({ kind, to }) => kind === "confirm" && owners.includes(to);
}

export function writes(sender: number, ...owners: number[]): Match {
  return ({ kind, from, to }) => kind === "write" && from === sender && owners.includes(to);
}

export function withReaders(
  play: (stage: Stage, watch: WatchStage) => Promise<void>,
): Schedule["play"] {
  return async (stage) => {
    const watch = new WatchStage(stage);
    await play(stage, watch);
    for (const reader of watch.readers) reader.disconnect();
  };
}

export class WatchStage {
  readers: Reader[] = [];
  #opened = 0;
  readonly #stage: Stage;
  readonly #book: WatchBook;

  constructor(stage: Stage) {
    this.#stage = stage;
    this.#book = new WatchBook(stage.world);
    stage.letWriteBack(D);
  }

  /** Returns at the first mark. By default the reader watches all keys with their state, at D, which owns none. */
  async open(plan: Partial<WatchPlan> = {}, node: number = D): Promise<Reader> {
    const reader = new Reader(this.#book, this.#opened++, {
      space: this.#stage.key.space,
      subject: { prefix: "" },
      state: true,
      values: true,
      expiries: true,
      ...plan,
    });
    this.readers.push(reader);
    reader.connect(node);
    await this.#stage.expect("a first mark", () => reader.judge.last.id !== "");
    return reader;
  }

  /** The reader leaves for good. */
  close(reader: Reader): void {
    reader.disconnect();
    this.readers = this.readers.filter((other) => other !== reader);
  }

  /** A reader that has had a mark, and has left. */
  async absentReader(plan: Partial<WatchPlan> = {}): Promise<Reader> {
    const reader = await this.open(plan);
    reader.disconnect();
    await this.moment();
    return reader;
  }

  /** Connects without an id, so that every key is read again. */
  startOver(reader: Reader): void {
    reader.judge.last = { ...reader.judge.last, id: "" };
    reader.connect(D);
  }

  /** These sources name no more changes. They still take writes and show their rows. */
  silence(...sources: number[]): Rule {
    return this.#stage.traffic.lose(({ kind, to }) => kind === "changes" && sources.includes(to));
  }

  /** Strict puts of the keys with these numbers, which reach all owners. */
  async writeKeys(...numbers: number[]): Promise<void> {
    for (const number of numbers) {
      const key = this.#stage.world.ledger.key(`key-${number}`);
      await this.#stage.write(OWNERS, STRICT_READ, "put", { key });
    }
  }

  moment(): Promise<void> {
    return this.#stage.allow(undefined, MOMENT_MS);
  }

  /** Each reader must get a mark that is later than now. */
  marks(): Promise<void> {
    const { nowMs } = this.#stage.world;
    const isMarked = ({ judge }: Reader): boolean => judge.last.asOfMs > nowMs;
    return this.#stage.expect("a new mark", () => this.readers.every(isMarked));
  }

  /** Each reader must also come to equal the store. REQUIRES: the owners agree. */
  catchUp(): Promise<void> {
    return readersCatchUp(this.#stage.world, this.readers);
  }
}
