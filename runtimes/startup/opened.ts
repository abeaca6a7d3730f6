/** The resources that a starting node opens, and closes in reverse order. */
import type { ListenAddress } from "../../src/config/config-values.ts";
import type { Listener } from "../http-server/listener.ts";

/** An open resource, and the two ways to close it. */
export interface Opened {
  stop(): void | Promise<void>;
  /** Defaults to `stop`. */
  abandon?(): void | Promise<void>;
}

/** Closes in reverse order: clients first, so that their requests can still reach peers, and the data last. */
export async function takeDown(opened: Opened[], how: keyof Opened): Promise<void> {
  for (let each = opened.pop(); each !== undefined; each = opened.pop()) {
    await (how === "abandon" && each.abandon !== undefined ? each.abandon() : each.stop());
  }
}

/** Closes all at once, so that their grace periods do not add up. */
export function together(all: readonly Opened[]): Opened {
  const close = (how: keyof Opened) => async (): Promise<void> => {
    await Promise.all(all.map((each) => takeDown([each], how)));
  };
  return { stop: close("stop"), abandon: close("abandon") };
}

/** Stopping it tells the task to end, and waits until it has. */
export function inBackground(task: (isStopping: () => boolean) => Promise<void>): Opened {
  let isStopping = false;
  const ended = task(() => isStopping);
  return {
    stop: () => {
      isStopping = true;
      return ended;
    },
  };
}

export async function listening<Options>(
  whom: string,
  address: ListenAddress,
  how: {
    listen(options: Options & ListenAddress): Promise<Listener>;
    readonly options: Options;
  },
): Promise<Opened> {
  try {
    const listener = await how.listen({ ...how.options, ...address });
    return { stop: () => listener.close(), abandon: () => listener.close(0) };
  } catch (error) {
    throw cannotListen(whom, address, error);
  }
}

export function cannotListen(whom: string, { host, port }: ListenAddress, cause: unknown): Error {
  const reason = cause instanceof Error ? cause.message : String(cause);
  return new Error(`Cannot listen for ${whom} on ${host}:${port}: ${reason}`, { cause });
}
