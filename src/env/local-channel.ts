/** The local channel between the members of one machine (docs/internals/channel.md). */
import type { NodeId } from "../core/base/ids.ts";

/** For the runtimes, which cannot import `core`. */
export type MemberId = NodeId;

/** The most bytes in one request, response or part. */
export const CHANNEL_MESSAGE_BYTES_MAX = 32 * 1024 * 1024;
/** A member that has ignored a ping for this long counts as hung, until it is heard again. */
export const CHANNEL_HUNG_MS = 500;
/** How often calls are checked for their timeouts, and so how late one may fail. */
export const CHANNEL_CHECK_MS = 50;

/** A call failed. `sent` is false only if it is certain that no handler has run for it, or ever will. */
export class ChannelError extends Error {
  override readonly name = "ChannelError";
  readonly sent: boolean;
  constructor(message: string, sent: boolean) {
    super(message);
    this.sent = sent;
  }
}

export interface ChannelCallOptions {
  /**
   * After its timeout, the call goes on until the callee has also been silent for this long. A member that runs is
   * never silent, however long its handler takes. The call is sent even to a hung member that has been silent for
   * less. It may be changed while the call waits.
   */
  readonly silenceMs?: number;
  /** Polled while the call waits. Once it is true, so is `isGone` in the handler, whose response is still awaited. */
  readonly isGone?: () => boolean;
  /** Takes what the handler passes to `sendPart`. The next part comes after the promise has resolved. Never rejects. */
  readonly onPart?: (bytes: Uint8Array) => Promise<void>;
}

/** What a handler knows of its call. */
export interface ChannelCall {
  /** The caller's index. */
  readonly from: number;
  /** How long the request took from `call` to the handler. It is long if either member was paused. */
  readonly ageMs: number;
  /** Nobody waits for the response any more. */
  readonly isGone: boolean;
  /** Sends a part ahead of the response, one at a time. Resolves when the caller has taken it; false if it has gone. */
  sendPart(bytes: Uint8Array): Promise<boolean>;
}

/** If it throws or rejects, the error is logged and the call fails. `bytes` may be a view of a larger buffer. */
export type ChannelHandler = (
  bytes: Uint8Array,
  call: ChannelCall,
) => Uint8Array | Promise<Uint8Array>;

/**
 * Only members of the machine can reach the channel, so its messages are trusted. Handlers for one caller begin in the
 * order of its calls. Everything for one member travels in one write for each turn of the event loop.
 */
export interface LocalChannel {
  /** This member's stripe. */
  readonly index: number;
  /** Every member's index is below this. Some may not be running. */
  readonly count: number;
  /** This member's. */
  readonly nodeId: NodeId;
  /** Undefined while that member is not connected. */
  nodeIdOf(index: number): NodeId | undefined;
  /** The inverse of `nodeIdOf`. */
  indexOf(node: NodeId): number | undefined;
  /** False if a call without options would fail at once: that member is down, hung, stopping or far behind. */
  isReachable(index: number): boolean;
  /**
   * Copies `bytes` before it returns. The response may be a view of a larger buffer. Kinds 1 to 15 are for passed
   * requests, and 16 to 31 for what speaks for the whole machine. REQUIRES: `index` is not this member's.
   * @throws ChannelError and nothing else, by rejecting.
   */
  call(
    index: number,
    kind: number,
    bytes: Uint8Array,
    timeoutMs: number,
    options?: ChannelCallOptions,
  ): Promise<Uint8Array>;
  /** REQUIRES: once for each kind, before the node starts. */
  handle(kind: number, handler: ChannelHandler): void;
}

/** A supervisor has a channel of two to each of its members. These are the indexes of its ends. */
export const ENDS = { supervisor: 0, member: 1 } as const;
