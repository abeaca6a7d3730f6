/** Declares data messages: those that name keys or shards, or show rows. data-guard.ts makes the declared checks. */

import type { Handler } from "../../cluster/peers/wire/control-message.ts";
import type {
  MessageContext,
  MessageKind,
  ServedMessage,
  WireFields,
} from "../../cluster/peers/wire/peer-channel.ts";
import { assert } from "../../core/base/assert.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { Needs } from "../replica/context.ts";

/**
 * How the receiver compares its layout with the sender's, whose version is the first field of the request.
 *
 * - `key-owners`: both agree on the owners of the keys, whose namespace is the second field. The receiver's layout may
 *   be newer, if no shard has moved since.
 * - `range-owners`: the same for a range of keys.
 * - `same-version`: both have the same layout.
 * - `own-version`: the same, but the receiver neither fetches a newer layout nor sends its own. It refuses with
 *   `not_ready`.
 * - `in-handler`: the handler checks the layout and `showsRows` itself. A comment in the declaration says why.
 * - `none`: the request has no version.
 *
 * With the first three, the receiver fetches a newer layout from the sender, and refuses an outdated one with
 * `stale_layout`.
 */
export type LayoutCheck =
  "key-owners" | "range-owners" | "same-version" | "own-version" | "in-handler" | "none";

export interface Checks {
  readonly layout: LayoutCheck;
  /** The response tells what rows this node has. A database that may be an old copy refuses with `not_ready`. */
  readonly showsRows: boolean;
  /** Repeats the checks after the handler, because a shard may move away while it reads. Not with `key-owners`. */
  readonly recheck?: true;
  /**
   * Refuses with `expired` if the message has outlived MESSAGE_LIFE_MS, as it may while a layout is fetched. A
   * message that changes rows needs this, because its keys may have been reaped since. With `key-owners` it is checked
   * only after such a wait, and with `in-handler` the handler checks it. It is also refused with `overloaded` while
   * a stalled disk is flooded with writes.
   */
  readonly expires?: true;
}

export interface RequestCodec<Request> {
  encode(request: Request): WireFields;
  /** @throws PeerError refused `bad_message` */
  decode(fields: WireFields, hasher: Hasher, from: NodeId): Request;
}

/** `Asked` is what the sender needs to decode the response: the request, and perhaps more than it carries. */
export interface DataMessage<Request, Response, Asked = unknown, Name extends string = string>
  extends MessageKind<Name>,
    Checks {
  /** The keys whose rows are read ahead, before the checks. Only with `key-owners` and `in-handler`. */
  keysIn?(request: NoInfer<Request>, hasher: Hasher): readonly Key[];
  /**
   * What happens if read-ahead is too late for some of them. By default the guard refuses with `overloaded`. With
   * `left-out` it does so only if all are late, and the sender asks again for those that the response leaves out. Then,
   * and with `in-handler`, the handler must obey `MessageContext.lateKeys`.
   */
  readonly lateKeys?: "left-out" | "in-handler";
  readonly request: RequestCodec<Request>;
  readonly response: {
    encode(response: Response, request: NoInfer<Request>): WireFields;
    /** @throws PeerError refused `bad_message` */
    decode(fields: WireFields, asked: Asked, hasher: Hasher, from: NodeId): Response;
  };
}

export function dataMessage<Request, Response, Asked, const Name extends string>(
  declaration: DataMessage<Request, Response, Asked, Name>,
): DataMessage<Request, Response, Asked, Name> {
  return declaration;
}

/** Runs a handler only for a request that has passed the checks of its declaration. */
export interface Guard {
  /** A synchronous handler stays synchronous, unless a layout must be fetched. */
  serve<Request, Response, Asked>(
    message: DataMessage<Request, Response, Asked>,
    handle: NoInfer<Handler<Request, Response>>,
  ): ServedMessage;
  /** For a handler that encodes its response itself: to save a promise, or while it holds large values. */
  serveEncoded<Request, Response, Asked>(
    message: DataMessage<Request, Response, Asked>,
    handle: NoInfer<Handler<Request, WireFields>>,
  ): ServedMessage;
}

/** For a handler whose message has a layout check: the layout that passed it. */
export function checkedLayout({ membership }: Needs<"membership">): ActiveLayout {
  const layout = membership.layout();
  assert(layout !== undefined, "a message is admitted under a layout");
  return layout;
}

/** For such a handler that waits: call this first, and `isVoid` after the last wait. */
export function admission(
  r: Needs<"env" | "membership">,
  { diesMs }: Pick<MessageContext, "diesMs">,
): { readonly layout: ActiveLayout; readonly isVoid: () => boolean } {
  const layout = checkedLayout(r);
  const isVoid = () => r.env.clock.monotonicMs() > diesMs || r.membership.layout() !== layout;
  return { layout, isVoid };
}
