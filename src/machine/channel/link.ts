/** One connection between two members, which carries the calls of both. It does no I/O of its own. */
import { utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import {
  CHANNEL_CHECK_MS,
  CHANNEL_HUNG_MS,
  CHANNEL_MESSAGE_BYTES_MAX,
  type ChannelCall,
  type ChannelCallOptions,
  ChannelError,
  type ChannelHandler,
} from "../../env/local-channel.ts";
import type { Logger } from "../../env/logger.ts";
import { FRAME, type Frame, FrameReader, FrameWriter } from "./frames.ts";

/** A connection as the link writes to it. */
export interface Pipe {
  write(bytes: Uint8Array): void;
  /** Written, but not yet taken by the kernel. */
  queuedBytes(): number;
  /** Delivers what the kernel has taken, and drops the rest. */
  close(): void;
}

/**
 * The steps of a member's stop, in order. `stopping`: it finishes the requests of its own clients. `quiet`: it has none
 * left. `draining`: it takes no more calls.
 */
export const PHASE = { serving: 0, stopping: 1, quiet: 2, draining: 3 } as const;

export interface LinkOwner {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Undefined if the member does not take such a call now. */
  handlerOf(kind: number): ChannelHandler | undefined;
  /** @throws Error to refuse the connection. */
  onHello(link: Link, hello: Uint8Array): void;
  onClosed(link: Link): void;
}

/** With more bytes unsent, or more calls unanswered, further calls fail at once. */
const QUEUED_BYTES_MAX = 16 * 1024 * 1024;
const CALLS_MAX = 32_768;
/** Ids wrap around before they stop being small integers. */
const ID_MASK = 0x3fff_ffff;
const NO_BYTES = new Uint8Array(0);

interface Outgoing {
  readonly resolve: (bytes: Uint8Array) => void;
  readonly reject: (error: ChannelError) => void;
  readonly deadlineMs: number;
  readonly options: ChannelCallOptions;
  /** The number of writes before the one that carries its request. */
  readonly writes: number;
  isCancelled: boolean;
}

class Incoming implements ChannelCall {
  readonly #link: Link;
  readonly #id: number;
  readonly from: number;
  readonly ageMs: number;
  isGone = false;
  #onTaken: ((isTaken: boolean) => void) | null = null;

  constructor(link: Link, id: number, ageMs: number) {
    this.#link = link;
    this.#id = id;
    this.from = link.index;
    this.ageMs = ageMs;
  }

  sendPart(bytes: Uint8Array): Promise<boolean> {
    if (this.isGone) return Promise.resolve(false);
    this.#link.send(FRAME.part, 0, this.#id, bytes);
    return new Promise((resolve) => {
      this.#onTaken = resolve;
    });
  }

  onPartTaken(): void {
    this.#onTaken?.(!this.isGone);
    this.#onTaken = null;
  }

  cancel(): void {
    this.isGone = true;
    this.onPartTaken();
  }
}

export class Link {
  readonly #owner: LinkOwner;
  readonly #pipe: Pipe;
  readonly #writer = new FrameWriter();
  readonly #reader = new FrameReader((frame) => this.#onFrame(frame));
  readonly #outgoing = new Map<number, Outgoing>();
  readonly #incoming = new Map<number, Incoming>();
  #nextId = 0;
  #writes = 0;
  #isClosed = false;
  #timer: Timer | null = null;
  #wasHeard = false;
  /** Counted in checks, not by the clock: after a pause of this process, the other's frames may be waiting unread. */
  #silentMs = 0;
  #unansweredPings = 0;
  /**
   * The least difference between this member's clock at the arrival of a frame and the other's at its sending. Both
   * run at the machine's rate, so what a frame shows beyond that is its time in transit.
   */
  #offsetMs = Number.POSITIVE_INFINITY;
  #arrivedMs = 0;
  /** The other member's, once it has said hello. */
  index = -1;
  phase: number = PHASE.serving;
  /** The shared ports on which it has stopped to listen, as bits. */
  portsLeft = 0;

  constructor(owner: LinkOwner, pipe: Pipe) {
    this.#owner = owner;
    this.#pipe = pipe;
  }

  get isHung(): boolean {
    return this.#silentMs >= CHANNEL_HUNG_MS;
  }

  /** The other member has seen every frame up to the last `ping`. */
  get isCurrent(): boolean {
    return this.#unansweredPings === 0;
  }

  /** It is current, and has all its responses. */
  get isIdle(): boolean {
    const isSent = this.#writer.bytes === 0 && this.#pipe.queuedBytes() === 0;
    return isSent && this.isCurrent && this.#incoming.size === 0;
  }

  /** Why a call would not be sent; null if it would. */
  obstacle(silenceMs = 0): string | null {
    if (this.phase === PHASE.draining) return "is stopping";
    if (this.isHung && this.#silentMs >= silenceMs) return "does not respond";
    const isFull = this.#writer.bytes + this.#pipe.queuedBytes() > QUEUED_BYTES_MAX;
    return isFull || this.#outgoing.size >= CALLS_MAX ? "is too far behind" : null;
  }

  call(
    kind: number,
    bytes: Uint8Array,
    timeoutMs: number,
    options: ChannelCallOptions,
  ): Promise<Uint8Array> {
    const obstacle =
      bytes.length > CHANNEL_MESSAGE_BYTES_MAX
        ? `cannot take ${counted(bytes.length, "byte")}`
        : this.obstacle(options.silenceMs);
    if (obstacle !== null) return Promise.reject(this.#error(obstacle, false));
    const id = this.#nextId;
    this.#nextId = (id + 1) & ID_MASK;
    const deadlineMs = this.send(FRAME.request, kind, id, bytes) + timeoutMs;
    const writes = this.#writes;
    this.#watch();
    return new Promise((resolve, reject) => {
      this.#outgoing.set(id, { resolve, reject, deadlineMs, options, writes, isCancelled: false });
    });
  }

  /** Adds a frame to this turn's write. Returns the time. */
  send(type: number, kind: number, id: number, payload: Uint8Array = NO_BYTES): number {
    const { clock } = this.#owner;
    const nowMs = clock.monotonicMs();
    if (this.#isClosed) return nowMs;
    if (this.#writer.bytes === 0) clock.endOfTurn(this.#flush);
    this.#writer.add(type, kind, id, nowMs, payload);
    return nowMs;
  }

  ping(): void {
    this.#unansweredPings++;
    this.send(FRAME.ping, 0, 0);
    this.#watch();
  }

  /** Makes sure that a hang would be noticed. */
  probe(): void {
    if (this.#unansweredPings === 0) this.ping();
  }

  /** The link owns `chunk`. */
  onData(chunk: Uint8Array): void {
    if (this.isHung) this.#owner.logger.info("sibling-responds", { sibling: this.index });
    this.#wasHeard = true;
    this.#silentMs = 0;
    this.#arrivedMs = this.#owner.clock.monotonicMs();
    try {
      this.#reader.push(chunk);
    } catch (error) {
      this.#logFailure(error);
      this.close();
    }
  }

  /** Also to be called when the connection has ended by itself. Idempotent. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#pipe.close();
    this.#owner.onClosed(this);
    for (const { reject, writes } of this.#outgoing.values()) {
      reject(this.#error("has disconnected", writes < this.#writes));
    }
    this.#outgoing.clear();
    for (const call of this.#incoming.values()) call.cancel();
  }

  readonly #flush = (): void => {
    if (this.#isClosed) return;
    this.#writes++;
    this.#pipe.write(this.#writer.take());
  };

  #onFrame(frame: Frame): void {
    if (this.#isClosed) return;
    const { type, id } = frame;
    this.#offsetMs = Math.min(this.#offsetMs, this.#arrivedMs - frame.sentMs);
    if (this.index === -1 && type !== FRAME.hello) {
      throw new Error("The connection did not begin with a hello");
    }
    switch (type) {
      case FRAME.hello:
        this.#owner.onHello(this, frame.payload);
        break;
      case FRAME.request:
        this.#serve(frame);
        break;
      case FRAME.response:
        this.#settle(id)?.resolve(frame.payload);
        break;
      case FRAME.failure:
      case FRAME.refusal:
        this.#settle(id)?.reject(this.#error(utf8Decode(frame.payload), type === FRAME.failure));
        break;
      case FRAME.part:
        this.#takePart(frame);
        break;
      case FRAME.partTaken:
        this.#incoming.get(id)?.onPartTaken();
        break;
      case FRAME.cancel:
        this.#incoming.get(id)?.cancel();
        break;
      case FRAME.ping:
        this.send(FRAME.pong, 0, 0);
        break;
      case FRAME.pong:
        this.#unansweredPings--;
        break;
      case FRAME.phase:
        this.phase = frame.kind;
        break;
      case FRAME.portLeft:
        this.portsLeft |= frame.kind;
        break;
      default:
        throw new Error(`Cannot read a frame of type ${type}`);
    }
  }

  #settle(id: number): Outgoing | undefined {
    const call = this.#outgoing.get(id);
    this.#outgoing.delete(id);
    return call;
  }

  #takePart({ id, payload }: Frame): void {
    const taken = this.#outgoing.get(id)?.options.onPart?.(payload);
    if (taken === undefined) this.send(FRAME.cancel, 0, id);
    else void taken.then(() => this.send(FRAME.partTaken, 0, id));
  }

  #serve({ kind, id, sentMs, payload }: Frame): void {
    const handler = this.#owner.handlerOf(kind);
    if (handler === undefined) {
      this.send(FRAME.refusal, 0, id, utf8Encode(`takes no call of kind ${kind} now`));
      return;
    }
    const call = new Incoming(this, id, this.#arrivedMs - sentMs - this.#offsetMs);
    try {
      const response = handler(payload, call);
      if (response instanceof Promise) {
        this.#incoming.set(id, call);
        response.then(
          (late) => this.#respond(id, late),
          (error: unknown) => this.#fail(id, error),
        );
      } else this.#respond(id, response);
    } catch (error) {
      this.#fail(id, error);
    }
  }

  #respond(id: number, bytes: Uint8Array): void {
    if (bytes.length > CHANNEL_MESSAGE_BYTES_MAX) {
      this.#fail(id, new RangeError(`Cannot send a response of ${counted(bytes.length, "byte")}`));
      return;
    }
    this.#incoming.delete(id);
    this.send(FRAME.response, 0, id, bytes);
  }

  #fail(id: number, error: unknown): void {
    this.#incoming.delete(id);
    this.#logFailure(error);
    this.send(FRAME.failure, 0, id, utf8Encode("has failed, and logged why"));
  }

  #logFailure(error: unknown): void {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.#owner.logger.error("sibling-call-failed", { sibling: this.index, error: text });
  }

  #watch(): void {
    this.#timer ??= this.#owner.clock.after(CHANNEL_CHECK_MS, this.#check);
  }

  /** One timer serves all calls, because a timer for each would cost as much as the call. */
  readonly #check = (): void => {
    this.#timer = null;
    if (this.#outgoing.size === 0 && this.#unansweredPings === 0) return;
    if (!this.#wasHeard) this.#noteSilence();
    this.#wasHeard = false;
    const nowMs = this.#owner.clock.monotonicMs();
    for (const [id, call] of this.#outgoing) {
      const isLate = nowMs >= call.deadlineMs && this.#silentMs >= (call.options.silenceMs ?? 0);
      if (isLate) this.#settle(id)?.reject(this.#error("did not respond in time", true));
      if (call.isCancelled || !(isLate || call.options.isGone?.() === true)) continue;
      call.isCancelled = true;
      this.send(FRAME.cancel, 0, id);
    }
    this.#watch();
  };

  #noteSilence(): void {
    const wasHung = this.isHung;
    this.#silentMs += CHANNEL_CHECK_MS;
    this.probe();
    if (this.isHung && !wasHung) this.#owner.logger.warn("sibling-silent", { sibling: this.index });
  }

  #error(what: string, sent: boolean): ChannelError {
    return new ChannelError(`Member ${this.index} of this machine ${what}`, sent);
  }
}
