/** Receives the pieces that a peer pushes ahead of a put's record. No row is written until the record arrives. */

import { serve } from "../../cluster/peers/wire/control-message.ts";
import type { MessageContext, MessageHandlers } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { PIECE_WINDOW_MAX } from "../../core/base/limits.ts";
import type { Guard } from "../messages/declaration.ts";
import type { Receiving } from "../replica/values-under-way.ts";
import { isHomeMemberFor } from "../routing/home-member.ts";
import { routeOf } from "../routing/route.ts";
import { IncomingValue } from "./incoming-value.ts";
import {
  PUSH,
  PUSH_ABORT,
  PUSH_END,
  type Push,
  type PushStart,
  pushRefused,
} from "./push-messages.ts";
import { beginRelay, type PushDeps } from "./pushing-writer.ts";

export function pushHandlers(r: PushDeps, guard: Guard): MessageHandlers {
  return [
    guard.serve(PUSH, (push, context) => takePush(r, push, context)),
    guard.serve(PUSH_END, (end, { from, timeoutMs }) => {
      const incoming = r.underWay.receiving(from, end.name) ?? begin(r, from, end, null);
      return incoming.complete(end.valueBytes, end.consistency, timeoutMs / 4);
    }),
    serve(PUSH_ABORT, (name, { from }) => r.underWay.abortReceiving(from, name)),
  ];
}

async function takePush(
  r: PushDeps,
  push: Push,
  { from, timeoutMs }: MessageContext,
): Promise<boolean> {
  const incoming = r.underWay.receiving(from, push.name) ?? begin(r, from, push, push.number);
  // A push is the only message in its request, so the piece may keep the request's bytes, and free them.
  return await incoming.push(push.number, push.bytes, timeoutMs / 2);
}

/** Any piece of the first window may arrive first. `number` is null for a value that is to be fetched. */
function begin(r: PushDeps, from: NodeId, start: PushStart, number: number | null): Receiving {
  const { name, key, relays } = start;
  const { membership, underWay, store } = r;
  const layout = membership.layout();
  const owners = layout === undefined ? [] : (routeOf(layout, key)?.owners.all ?? []);
  const isExpected = owners.includes(r.self) || (relays && isHomeMemberFor(r, from, key));
  if (!isExpected || membership.refusesWrites()) {
    throw pushRefused("this node does not store the key");
  }
  if ((number ?? 0) >= PIECE_WINDOW_MAX) throw pushRefused("the start of its value is missing");
  const isExcess = number !== null && !underWay.acceptsPushes;
  if (isExcess || underWay.isAborted(from, name)) throw pushRefused("its value is not expected");
  const writer = relays ? beginRelay(r, key) : store.values.begin(key, "replica");
  const incoming = new IncomingValue(r, from, name, writer);
  underWay.beginReceiving(from, name, incoming);
  return incoming;
}
