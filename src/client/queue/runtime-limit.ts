/**
 * Bun has a limit of its own on the requests of a process, and queues further ones out of sight. There a call would
 * blame its node for the wait, and the renewal of a lease could come too late. Each watch holds a request for ever. So
 * calls and watches together stay below that limit. On Node, the same holds for the `connections` of an application's
 * Agent, which count for each endpoint. Deno has no limit over HTTP/1.1.
 */
import { BUN_REQUESTS_VARIABLE, type Globals } from "../transport/runtime.ts";
import { globalDispatcher } from "../transport/runtime-fetch.ts";
import { traitsOf } from "../undici/traits.ts";

const BUN_REQUESTS_DEFAULT = 256;
/** Watches, and queues that already have some requests in flight, leave this many to the other queues. */
const KEPT_FOR_QUEUES = 16;
/** These are left to probes and renewals, which do not wait. */
const KEPT_FOR_URGENT = 4;

function requestsMax({ Bun }: Globals): number {
  if (!Bun) return Number.POSITIVE_INFINITY;
  const wanted = Number(Bun.env[BUN_REQUESTS_VARIABLE]);
  // Bun ignores a value that does not fit into 16 bits.
  return wanted >= 1 && wanted < 2 ** 16 ? wanted : BUN_REQUESTS_DEFAULT;
}

/** An application can replace the dispatcher at any time. */
function agentConnectionsMax(): number {
  const dispatcher = globalDispatcher();
  return dispatcher ? traitsOf(dispatcher).connectionsMax : Number.POSITIVE_INFINITY;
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

  /** `inFlight` are the requests of the queue that asks, and `hasFew` says that they are only a few. */
  hasRoom(inFlight: number, hasFew: boolean): boolean {
    // Any watch may move to this queue's endpoint. The last connection is left to probes and renewals.
    if (inFlight > 0 && inFlight + this.#watches >= agentConnectionsMax() - 1) return false;
    const kept = hasFew ? KEPT_FOR_URGENT : KEPT_FOR_QUEUES;
    return this.requests === 0 || this.requests + this.#watches < this.#max - kept;
  }

  /** Call the result when the watch has ended. Only its first call counts. @throws RangeError if there are too many. */
  beginWatch(): () => void {
    const max = Math.min(this.#max, agentConnectionsMax());
    // A limit that was set very low still allows some.
    if (this.#watches >= Math.max(max - KEPT_FOR_QUEUES, Math.floor(max / 2))) {
      const limit =
        max === this.#max
          ? `Bun limits its requests to ${max}. Watch a common prefix, or start Bun with a higher ${BUN_REQUESTS_VARIABLE}`
          : `Node's dispatcher limits its connections to ${max}. Watch a common prefix, or give the Agent more connections`;
      throw new RangeError(
        `Cannot open another watch: this process has ${this.#watches} open, and ${limit}`,
      );
    }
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
