/** The local channel of one machine in memory: the real protocol, over pipes that a test can freeze and cut. */

import type { NodeId } from "../../src/core/base/ids.ts";
import type { Clock } from "../../src/env/clock.ts";
import type { Logger } from "../../src/env/logger.ts";
import { ChannelEnd } from "../../src/machine/channel/channel-end.ts";
import type { Pipe } from "../../src/machine/channel/link.ts";

const ignore = (): void => undefined;
const SILENT: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };

/** One direction of a connection. Null is its end. */
interface Direction {
  readonly from: number;
  readonly to: number;
  readonly chunks: (Uint8Array | null)[];
  reader?: ReturnType<ChannelEnd["attach"]>;
}

export class MemoryChannel {
  readonly #clock: Clock;
  readonly #count: number;
  readonly #members = new Map<number, ChannelEnd>();
  readonly #directions = new Set<Direction>();
  readonly #frozen = new Set<number>();
  /** Writes to all pipes so far, and their bytes. */
  writes = 0;
  bytes = 0;
  /** How long a write takes to arrive, at most. */
  delayMs = 0;

  /** REQUIRES: the members' clocks run at the rate of `clock`. */
  constructor(clock: Clock, count: number) {
    this.#clock = clock;
    this.#count = count;
  }

  /** Starts a member, in place of an earlier one with its index. It is connected a few turns later. */
  join(index: number, nodeId: NodeId, logger: Logger = SILENT): ChannelEnd {
    this.kill(index);
    const clock = this.#clock;
    const channel = new ChannelEnd({ index, count: this.#count, nodeId, clock, logger });
    for (const [other, end] of this.#members) {
      const out: Direction = { from: index, to: other, chunks: [] };
      const back: Direction = { from: other, to: index, chunks: [] };
      back.reader = channel.attach(this.#pipe(out));
      out.reader = end.attach(this.#pipe(back));
    }
    this.#members.set(index, channel);
    return channel;
  }

  /** Ends the member's connections, as its death would. */
  kill(index: number): void {
    this.#members.get(index)?.close();
    this.#members.delete(index);
    this.thaw(index);
  }

  /** Until `thaw`, the member reads nothing, and nothing that it writes arrives. */
  freeze(index: number): void {
    this.#frozen.add(index);
  }

  thaw(index: number): void {
    this.#frozen.delete(index);
    for (const direction of this.#directions) this.#deliverSoon(direction);
  }

  #pipe(direction: Direction): Pipe {
    this.#directions.add(direction);
    const push = (chunk: Uint8Array | null): void => {
      direction.chunks.push(chunk);
      this.#deliverSoon(direction);
    };
    return {
      write: (bytes) => {
        this.writes++;
        this.bytes += bytes.length;
        push(new Uint8Array(bytes));
      },
      queuedBytes: () => direction.chunks.reduce((sum, chunk) => sum + (chunk?.length ?? 0), 0),
      close: () => push(null),
    };
  }

  #deliverSoon(direction: Direction): void {
    if (direction.chunks.length === 0) return;
    this.#clock.after(this.delayMs, () => {
      if (this.#frozen.has(direction.from) || this.#frozen.has(direction.to)) return;
      for (const chunk of direction.chunks.splice(0)) {
        if (chunk !== null) direction.reader?.onData(chunk);
        else {
          direction.reader?.close();
          this.#directions.delete(direction);
        }
      }
    });
  }
}
