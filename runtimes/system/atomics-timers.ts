/** The functions of node:timers on `Atomics.waitAsync`, which no library of fake timers replaces. */
import { MessageChannel } from "node:worker_threads";

/** A wait of 0 would end at once, without a turn of the event loop. */
const DELAY_MS_MIN = 0.001;

type Act = (...given: unknown[]) => void;

/** A wait does not keep the process alive, so this channel does while there are referenced timers. */
let keepAlive: MessageChannel | undefined;
const referenced = new Set<AtomicsTimer>();

class AtomicsTimer {
  readonly #act: () => void;
  readonly #delayMs: number;
  readonly #repeats: boolean;
  /** What the current wait is on, or null if there is none. */
  #cell: Int32Array | null = null;
  #hasRef = true;

  constructor(act: () => void, delayMs: number, repeats: boolean) {
    this.#act = act;
    this.#delayMs = Math.max(delayMs, DELAY_MS_MIN);
    this.#repeats = repeats;
    this.refresh();
  }

  refresh(): this {
    this.close();
    const cell = new Int32Array(new SharedArrayBuffer(4));
    this.#cell = cell;
    void Promise.resolve(Atomics.waitAsync(cell, 0, 0, this.#delayMs).value).then(() => {
      if (this.#cell !== cell) return;
      if (this.#repeats) this.refresh();
      else this.close();
      this.#act();
    });
    return this.#updateKeepAlive();
  }

  close(): this {
    if (this.#cell !== null) Atomics.notify(this.#cell, 0);
    this.#cell = null;
    return this.#updateKeepAlive();
  }

  ref(): this {
    this.#hasRef = true;
    return this.#updateKeepAlive();
  }

  unref(): this {
    this.#hasRef = false;
    return this.#updateKeepAlive();
  }

  #updateKeepAlive(): this {
    if (this.#hasRef && this.#cell !== null) referenced.add(this);
    else referenced.delete(this);
    if (referenced.size > 0) keepAlive ??= openChannel();
    // A timer's callback often starts the next one, which can then use the same channel.
    else if (keepAlive !== undefined) void Promise.resolve().then(closeIdleChannel);
    return this;
  }
}

function openChannel(): MessageChannel {
  const channel = new MessageChannel();
  channel.port1.on("message", () => undefined).ref();
  return channel;
}

/** `unref` would not do, because Deno's test runner reports an open port as a leak. */
function closeIdleChannel(): void {
  if (referenced.size > 0) return;
  keepAlive?.port1.close();
  keepAlive?.port2.close();
  keepAlive = undefined;
}

function clear(timer: AtomicsTimer | null | undefined): void {
  timer?.close();
}

export const atomicsTimers = {
  setTimeout: (act: Act, delayMs = 0, ...given: unknown[]): AtomicsTimer =>
    new AtomicsTimer(() => act(...given), delayMs, false),
  setInterval: (act: Act, delayMs: number): AtomicsTimer => new AtomicsTimer(act, delayMs, true),
  setImmediate: (act: Act): AtomicsTimer => new AtomicsTimer(act, 0, false),
  clearTimeout: clear,
  clearInterval: clear,
};
