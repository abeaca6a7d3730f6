/** A member's end of the local channel: a link to each connected member, and their common stop. It does no I/O. */
import { utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { JsonData } from "../../core/encoding/json-data.ts";
import type { Clock } from "../../env/clock.ts";
import {
  type ChannelCallOptions,
  ChannelError,
  type ChannelHandler,
  type LocalChannel,
} from "../../env/local-channel.ts";
import type { Logger } from "../../env/logger.ts";
import { sleep } from "../../env/worker.ts";
import { FRAME } from "./frames.ts";
import { Link, type LinkOwner, PHASE, type Pipe } from "./link.ts";

export interface ChannelOptions {
  readonly index: number;
  readonly count: number;
  readonly nodeId: NodeId;
  readonly clock: Clock;
  readonly logger: Logger;
}

export const SHARED_PORT = { http: 1, https: 2 } as const;

/** Members run one program, unless it was replaced on disk before one of them restarted. */
const VERSION = 1;
/** The members of a stopping machine get their signals one after another, within this time. */
const SIGNALS_SPREAD_MS = 100;
/** A listener on Bun may go on for 2 s while it drains. */
const LEAVE_PORT_MS_MAX = 2_500;
const STOP_POLL_MS = 10;
const NO_OPTIONS: ChannelCallOptions = {};

type Hello = JsonData<{
  readonly version: number;
  readonly index: number;
  readonly nodeId: NodeId;
}>;

export class ChannelEnd implements LocalChannel {
  readonly index: number;
  readonly count: number;
  readonly nodeId: NodeId;
  readonly #clock: Clock;
  readonly #owner: LinkOwner;
  readonly #handlers = new Map<number, ChannelHandler>();
  /** Also those that have not said hello. */
  readonly #links = new Set<Link>();
  readonly #connected = new Map<number, { readonly link: Link; readonly nodeId: NodeId }>();
  readonly #indexes = new Map<NodeId, number>();
  #phase: number = PHASE.serving;
  #stoppingSinceMs = Number.NEGATIVE_INFINITY;

  constructor({ index, count, nodeId, clock, logger }: ChannelOptions) {
    this.index = index;
    this.count = count;
    this.nodeId = nodeId;
    this.#clock = clock;
    this.#indexes.set(nodeId, index);
    this.#owner = {
      clock,
      logger,
      handlerOf: (kind) => (this.#phase === PHASE.draining ? undefined : this.#handlers.get(kind)),
      onHello: (link, hello) => this.#onHello(link, JSON.parse(utf8Decode(hello)) as Hello),
      onClosed: (link) => this.#onClosed(link),
    };
  }

  nodeIdOf(index: number): NodeId | undefined {
    return index === this.index ? this.nodeId : this.#connected.get(index)?.nodeId;
  }

  indexOf(node: NodeId): number | undefined {
    return this.#indexes.get(node);
  }

  isReachable(index: number): boolean {
    return this.#connected.get(index)?.link.obstacle() === null;
  }

  call(
    index: number,
    kind: number,
    bytes: Uint8Array,
    timeoutMs: number,
    options: ChannelCallOptions = NO_OPTIONS,
  ): Promise<Uint8Array> {
    const link = this.#connected.get(index)?.link;
    if (link !== undefined) return link.call(kind, bytes, timeoutMs, options);
    const error = new ChannelError(`Member ${index} of this machine is not connected`, false);
    return Promise.reject(error);
  }

  handle(kind: number, handler: ChannelHandler): void {
    if (this.#handlers.has(kind)) throw new Error(`Calls of kind ${kind} already have a handler`);
    this.#handlers.set(kind, handler);
  }

  /** Takes a new connection. The caller must pass its data and its end to the result. */
  attach(pipe: Pipe): Pick<Link, "onData" | "close"> {
    const link = new Link(this.#owner, pipe);
    this.#links.add(link);
    const hello: Hello = { version: VERSION, index: this.index, nodeId: this.nodeId };
    link.send(FRAME.hello, 0, 0, utf8Encode(JSON.stringify(hello)));
    link.send(FRAME.phase, this.#phase, 0);
    return link;
  }

  /** To be called before the client listeners close. Members that stop too will then wait for this member. */
  beginStop(): void {
    this.#stoppingSinceMs = this.#clock.monotonicMs();
    this.#enter(PHASE.stopping);
  }

  /** Says that this member no longer listens on a SHARED_PORT, and waits until no stopping member does. */
  async leavePort(port: number): Promise<void> {
    const untilMs = this.#clock.monotonicMs() + LEAVE_PORT_MS_MAX;
    for (const link of this.#links) link.send(FRAME.portLeft, port, 0);
    await this.#untilSignalled();
    for (const link of this.#links) link.ping();
    await this.#until(untilMs, (link) => {
      if (link.phase === PHASE.serving) return link.isCurrent;
      return link.phase !== PHASE.stopping || (link.portsLeft & port) !== 0;
    });
  }

  /**
   * To be called when this member's own clients have their responses. The clients of another stopping member may still
   * need this one, for relayed requests or as a replica, so it first waits for those. Then it takes no more calls, and
   * finishes those that it has. It waits for no hung member, and for at most `graceMs` in all.
   */
  async drain(graceMs: number): Promise<void> {
    const untilMs = this.#clock.monotonicMs() + graceMs;
    await this.#untilSignalled();
    this.#enter(PHASE.quiet);
    // A busy member may not have seen its signal yet. It has by the time that it answers a ping.
    await this.#until(untilMs, (link) => link.isCurrent && link.phase !== PHASE.stopping);
    this.#enter(PHASE.draining);
    await this.#until(untilMs, (link) => link.isIdle);
  }

  close(): void {
    for (const link of this.#links) link.close();
  }

  async #untilSignalled(): Promise<void> {
    const spreadMs = this.#stoppingSinceMs + SIGNALS_SPREAD_MS - this.#clock.monotonicMs();
    if (spreadMs > 0 && this.#connected.size > 0) await sleep(this.#clock, spreadMs);
  }

  #enter(phase: number): void {
    this.#phase = phase;
    for (const link of this.#links) {
      link.send(FRAME.phase, phase, 0);
      link.ping();
    }
  }

  async #until(untilMs: number, isDone: (link: Link) => boolean): Promise<void> {
    while (this.#clock.monotonicMs() < untilMs) {
      const awaited = [...this.#links].filter((link) => !link.isHung && !isDone(link));
      if (awaited.length === 0) return;
      for (const link of awaited) link.probe();
      await sleep(this.#clock, STOP_POLL_MS);
    }
  }

  #onHello(link: Link, { version, index, nodeId }: Hello): void {
    if (version !== VERSION) {
      throw new Error(
        `Another member speaks version ${version}, want ${VERSION}: restart the machine`,
      );
    }
    if (!(index >= 0 && index < this.count) || index === this.index || link.index !== -1) {
      throw new Error(`Member ${this.index} of ${this.count} cannot be linked to member ${index}`);
    }
    // That member has restarted, and the end of its old connection has not been read yet.
    this.#connected.get(index)?.link.close();
    link.index = index;
    this.#connected.set(index, { link, nodeId });
    this.#indexes.set(nodeId, index);
    // The hello may have waited long, and would then make later requests look younger than they are.
    link.ping();
  }

  #onClosed(link: Link): void {
    this.#links.delete(link);
    const other = this.#connected.get(link.index);
    if (other?.link !== link) return;
    this.#connected.delete(link.index);
    this.#indexes.delete(other.nodeId);
  }
}
