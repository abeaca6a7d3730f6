import type { Clock } from "../../src/env/clock.ts";
import type { PeerRequest, StreamReader, Transport } from "../../src/env/transport.ts";
import { sleep } from "../../src/env/worker.ts";

/** A simulated wide-area network, for `gyre dev --wan`. */
export interface WanOptions {
  /** The region of this node. */
  readonly region: string;
  /** One-way delay, applied to both the request and the response. */
  readonly delayMs: number;
  /** The region of each peer's base address. An unlisted address gets no delay. */
  readonly regions: ReadonlyMap<string, string>;
}

/** Delays requests and frames to other regions. The delay counts against the timeout, as on a real network. */
export function withWanDelay(transport: Transport, clock: Clock, options: WanOptions): Transport {
  const isNear = ({ url }: PeerRequest): boolean =>
    (options.regions.get(url) ?? options.region) === options.region;
  const delayed = async <T>(request: PeerRequest, send: (request: PeerRequest) => Promise<T>) => {
    await sleep(clock, options.delayMs);
    const timeoutMs = Math.max(1, request.timeoutMs - 2 * options.delayMs);
    const response = await send({ ...request, timeoutMs });
    await sleep(clock, options.delayMs);
    return response;
  };
  const call: Transport["call"] = (request) =>
    isNear(request) ? transport.call(request) : delayed(request, (late) => transport.call(late));
  const upgrade = transport.upgrade?.bind(transport);
  if (upgrade === undefined) return { call };
  return {
    call,
    upgrade: async (request, reader) => {
      if (isNear(request)) return await upgrade(request, reader);
      const later = delayLine(clock, options.delayMs);
      const farReader: StreamReader = {
        onData: (chunk) => later(() => reader.onData(chunk)),
        onClose: () => later(() => reader.onClose()),
        drain: () => reader.drain(),
      };
      const { socket, ...response } = await delayed(request, (late) => upgrade(late, farReader));
      if (socket === undefined) return response;
      const write = (bytes: Uint8Array): void => later(() => socket.write(bytes));
      return { ...response, socket: { write, close: () => later(() => socket.close()) } };
    },
  };
}

/** Runs each action after the delay, in order. Timers alone do not guarantee the order. */
function delayLine(clock: Clock, delayMs: number): (act: () => void) => void {
  const waiting: (() => void)[] = [];
  return (act) => {
    waiting.push(act);
    clock.after(delayMs, () => waiting.shift()?.());
  };
}
