/** Holds back a handler's response until the promises that it may tell of are durable. See MessageKind.skipsBarrier. */
import type { DurabilityBarrier } from "../../../env/meta-store.ts";
import { type MessageHandler, PeerError, type WireFields } from "../wire/peer-channel.ts";

/** A refusal waits too: it may name a promise. A synchronous handler stays synchronous if nothing is pending. */
export function withBarrier(handler: MessageHandler, barrier: DurabilityBarrier): MessageHandler {
  return (fields, context) => {
    const whenDurable = (finish: () => WireFields): WireFields | Promise<WireFields> =>
      barrier(context.timeoutMs)?.then((isDurable) => (isDurable ? finish() : unsynced())) ??
      finish();
    const respond = (response: WireFields) => whenDurable(() => response);
    const refuse = (error: unknown) =>
      whenDurable(() => {
        throw error;
      });
    let result: ReturnType<MessageHandler>;
    try {
      result = handler(fields, context);
    } catch (error) {
      return refuse(error);
    }
    return result instanceof Promise ? result.then(respond, refuse) : respond(result);
  };
}

/** `internal` is the one refusal that does not claim that nothing was stored. */
function unsynced(): never {
  throw new PeerError("refused", "internal", "The disk did not sync before the deadline");
}
