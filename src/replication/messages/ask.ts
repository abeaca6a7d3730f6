/** Sends a declared message and decodes its response. Puts and gets use the channel directly, to save a promise. */

import { PeerError, type SendOptions } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Needs } from "../replica/context.ts";
import type { DataMessage } from "./declaration.ts";

type Sender = Needs<"channel" | "env">;

/** Does not adopt the layout of a `stale_layout` refusal. @throws PeerError, also for a malformed response */
export function exchange<Request, Response, Asked>(
  { channel, env }: Sender,
  node: NodeId,
  message: DataMessage<Request, Response, Asked>,
  request: NoInfer<Request & Asked>,
  options: SendOptions,
): Promise<Response> {
  return channel
    .send(node, message, message.request.encode(request), options)
    .then((fields) => message.response.decode(fields, request, env.hasher, node));
}

/** Returns the PeerError, for a caller that needs its code. Adopts the newer layout of a `stale_layout` refusal. */
export async function askOrError<Request, Response, Asked>(
  r: Sender & Needs<"adoptRefusal">,
  node: NodeId,
  message: DataMessage<Request, Response, Asked>,
  request: NoInfer<Request & Asked>,
  options: SendOptions,
): Promise<Response | PeerError> {
  try {
    return await exchange(r, node, message, request, options);
  } catch (error) {
    if (!(error instanceof PeerError)) throw error;
    if (error.code === "stale_layout") r.adoptRefusal(error.detail);
    return error;
  }
}

/** As askOrError, but null after a PeerError. */
export async function ask<Request, Response, Asked>(
  r: Sender & Needs<"adoptRefusal">,
  node: NodeId,
  message: DataMessage<Request, Response, Asked>,
  request: NoInfer<Request & Asked>,
  options: SendOptions,
): Promise<Response | null> {
  const response = await askOrError(r, node, message, request, options);
  return response instanceof PeerError ? null : response;
}
