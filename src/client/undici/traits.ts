/** What a dispatcher of undici can do, as far as its interface does not say. Applications bring their own copies. */
import type { Dispatcher } from "./interface.ts";

export interface Traits {
  /**
   * A dispatch option. The dispatcher calls it with a `CancelWait` if the request must wait for a connection. Undefined
   * for a dispatcher without that, such as those of undici 7.
   */
  readonly onWait: symbol | undefined;
  /** The connections that an Agent may open to one origin. Infinity if it has no limit, or hides it. */
  readonly connectionsMax: number;
}

/** Fails a request that still waits, and closes the socket that is connecting for it. Otherwise it does nothing. */
export type CancelWait = (reason: unknown) => void;

const known = new WeakMap<Dispatcher, Traits>();

export function traitsOf(dispatcher: Dispatcher): Traits {
  return known.getOrInsertComputed(dispatcher, findTraits);
}

function findTraits(dispatcher: Dispatcher): Traits {
  const options = symbolOf(dispatcher, "options");
  const connections = options && Reflect.get(dispatcher, options)?.connections;
  return {
    onWait: findOnWait(dispatcher),
    connectionsMax: connections || Number.POSITIVE_INFINITY,
  };
}

/**
 * `fetch` leaves a connecting socket open for 10 s after an abort, whereas the dispatcher's `request` closes it. The
 * option for that is a private symbol, so `request` is called once with a `dispatch` that sends nothing.
 */
function findOnWait({ request }: Dispatcher): symbol | undefined {
  let found: symbol | undefined;
  const dispatch = (options: object): void => {
    found = symbolOf(options, "queued abort");
  };
  const options = { method: "GET", path: "/", signal: new AbortController().signal };
  try {
    request?.call({ dispatch }, options, () => undefined);
  } catch {
    // An application has replaced the method.
  }
  return found;
}

function symbolOf(holder: object, name: string): symbol | undefined {
  return Object.getOwnPropertySymbols(holder).find(({ description }) => description === name);
}
