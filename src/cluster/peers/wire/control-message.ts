/**
 * Declares, serves and sends control messages. They name no key and show no row, so the layout check of data messages
 * (replication/messages/declaration.ts) does not apply to them.
 */

import type { NodeId } from "../../../core/base/ids.ts";
import type {
  MessageContext,
  MessageKind,
  PeerChannel,
  SendOptions,
  ServedMessage,
  WireFields,
} from "./peer-channel.ts";
import type { WireCodec } from "./wire-struct.ts";

export interface ControlMessage<Request, Response, Name extends string = string>
  extends MessageKind<Name> {
  readonly layout: "none";
  readonly showsRows: false;
  readonly request: WireCodec<Request>;
  readonly response: {
    encode(response: Response): WireFields;
    /** @throws BadMessageError */
    decode(fields: WireFields, request: NoInfer<Request>): Response;
  };
}

export function controlMessage<Request, Response, const Name extends string>(
  declaration: Omit<ControlMessage<Request, Response, Name>, "layout" | "showsRows">,
): ControlMessage<Request, Response, Name> {
  return { ...declaration, layout: "none", showsRows: false };
}

/** Refuses by throwing a PeerError, as a MessageHandler does. */
export type Handler<Request, Response> = (
  request: Request,
  context: MessageContext,
) => Response | Promise<Response>;

/** A synchronous handler stays synchronous. */
export function serve<Request, Response>(
  message: ControlMessage<Request, Response>,
  handle: NoInfer<Handler<Request, Response>>,
): ServedMessage {
  const { request, response } = message;
  return [
    message,
    (fields, context) => {
      const result = handle(request.decode(fields), context);
      return result instanceof Promise ? result.then(response.encode) : response.encode(result);
    },
  ];
}

/** @throws PeerError, also for a malformed response */
export function call<Request, Response>(
  channel: PeerChannel,
  node: NodeId,
  message: ControlMessage<Request, Response>,
  request: NoInfer<Request>,
  options: SendOptions,
): Promise<Response> {
  return channel
    .send(node, message, message.request.encode(request), options)
    .then((fields) => message.response.decode(fields, request));
}
