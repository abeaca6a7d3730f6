/** Implements GyreClient.watch: checks the options, and follows a prefix, a key or several keys until it is stopped. */
import {
  cannotUse,
  checkCall,
  checkFunction,
  checkList,
  checkType,
  fieldsOf,
} from "../contract/checks.ts";
import { disposable } from "../contract/disposal.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { WATCH_OPTIONS } from "../contract/option-names.ts";
import type { WatchOptions } from "../contract/watch-types.ts";
import { withInherited } from "../encoding/inherited.ts";
import { onAbort } from "../transport/signals.ts";
import { type Events, type Renewal, reconnecting, type WatchContext } from "./reconnect.ts";
import { parseKeys, partOfId, watchKeys } from "./several-keys.ts";

export function watch(context: WatchContext, options: WatchOptions, renewal?: Renewal): Events {
  const stop = new AbortController();
  const events = untilStopped(context, options, stop, renewal);
  const finish = events.return.bind(events);
  // A generator's own `return` would wait behind a pending `next`, which is for ever while no server is up.
  events.return = (value) => {
    stop.abort();
    return finish(value);
  };
  return disposable(events, () => events.return());
}

async function* untilStopped(
  context: WatchContext,
  options: WatchOptions,
  stop: AbortController,
  renewal: Renewal | undefined,
): Events {
  fieldsOf(options, '{ prefix: "flag:" } or { keys: ["a", "b"] }');
  checkList(options);
  checkCall(options);
  checkType("key", options.key, "string");
  checkType("lastEventId", options.lastEventId, "string");
  checkType("retries", options.retries, "number");
  if (options.onRetry) checkFunction("onRetry", options.onRetry);
  refuseUnknown("watch", options, WATCH_OPTIONS);
  const stopSignal = onAbort(options.signal, () => stop.abort());
  try {
    for await (const event of follow(context, options, stop.signal, renewal)) {
      if (stop.signal.aborted) return;
      yield event;
    }
  } catch (error) {
    if (!stop.signal.aborted) throw error;
  } finally {
    stopSignal();
  }
}

function follow(
  context: WatchContext,
  options: WatchOptions,
  signal: AbortSignal,
  renewal: Renewal | undefined,
): Events {
  const { keys, key, prefix } = options;
  const watchOne = reconnecting.bind(undefined, context);
  if (keys !== undefined && keys !== null) {
    if (key || prefix) throw cannotUse("keys together with key or prefix: pass only one of them");
    const others = { ...withInherited(options), prefix: undefined };
    return watchKeys(parseKeys(keys), others, watchOne, signal, renewal);
  }
  const lastEventId = partOfId(options.lastEventId, 0);
  const isOfSeveral = lastEventId !== options.lastEventId;
  return watchOne(
    isOfSeveral ? { ...withInherited(options), lastEventId } : options,
    signal,
    renewal ?? {},
  );
}
