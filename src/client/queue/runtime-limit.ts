/**
 * Bun has a limit of its own on the requests of a process, and queues further ones out of sight. There a call would
 * blame its node for the wait, and the renewal of a lease could come too late. Each watch holds a request for ever. So
 * calls and watches together stay below that limit. Node and Deno have none.
 */

const VARIABLE = "BUN_CONFIG_MAX_HTTP_REQUESTS";
const BUN_REQUESTS_DEFAULT = 256;
/** Watches, and queues that already have some requests in flight, leave this many to the other queues. */
const KEPT_FOR_QUEUES = 16;
/** These are left to probes and renewals, which do not wait. */
const KEPT_FOR_URGENT = 4;

interface Globals {
  readonly Bun?: { readonly env: Readonly<Record<string, string | undefined>> };
}

function requestsMax({ Bun }: Globals): number {
  if (!Bun) return Number.POSITIVE_INFINITY;
  const wanted = Number(Bun.env[VARIABLE]);
  // Bun ignores a value that does not fit into 16 bits.
  return wanted >= 1 && wanted < 2 ** 16 ? wanted : BUN_REQUESTS_DEFAULT;
}

export class RuntimeLimit {
  /** In flight, of all queues. */
  requests = 0;
  #watches = 0;
  readonly #max = requestsMax(globalThis as Globals);
  readonly #onRoom: () => void;

  /** `onRoom` is called when a watch has ended. */
  constructor(onRoom: () => void) {
    this.#onRoom = onRoom;
  }

  /** `hasFew`: the queue that asks has only a few requests in flight. */
  hasRoom(hasFew: boolean): boolean {
    const kept = hasFew ? KEPT_FOR_URGENT : KEPT_FOR_QUEUES;
    return this.requests === 0 || this.requests + this.#watches < this.#max - kept;
  }

  /** Call the result when the watch has ended. Only its first call counts. @throws RangeError if there are too many. */
  beginWatch(): () => void {
    // A limit that was set very low still allows some.
    const watchesMax = Math.max(this.#max - KEPT_FOR_QUEUES, Math.floor(this.#max / 2));
    if (this.#watches >= watchesMax)
      throw new RangeError(
        `Cannot open another watch: this process has ${this.#watches} open, and Bun limits its requests to ${this.#max}. Watch a common prefix, or start Bun with a higher ${VARIABLE}`,
      );
    this.#watches++;
    let isOpen = true;
    return () => {
      if (!isOpen) return;
      isOpen = false;
      this.#watches--;
      this.#onRoom();
    };
  }
}
