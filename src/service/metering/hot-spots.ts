/** Samples the operations of this node, to find its busiest keys, namespaces and tokens. */
import { busiest, type HotSpots } from "../../cluster/usage/usage-messages.ts";
import { HOT_REPORTED_MAX, HOT_TRACKED_MAX } from "../../core/base/limits.ts";
import { Frequent } from "./frequent.ts";

/** About as many are taken in each window, however busy the node is. A key with 5 % of the traffic gets 50. */
const SAMPLES_PER_WINDOW = 1024;

interface Window extends Readonly<Record<keyof HotSpots, Frequent>> {
  /** A sample stands for this many operations. */
  readonly stride: number;
}

export class HotSpotSampler {
  #previous = newWindow(1);
  #current = newWindow(1);
  #samples = 0;
  #untilSample = 1;
  #random = 1;

  note(namespace: string, key: string | null, tokenId: string | null): void {
    if (--this.#untilSample > 0) return;
    const window = this.#current;
    // A fixed distance could always hit the same step of a client's loop. The generator is Park and Miller's.
    this.#random = (this.#random * 48_271) % 0x7fff_ffff;
    this.#untilSample = 1 + (this.#random % (2 * window.stride - 1));
    this.#samples++;
    window.namespaces.add(namespace);
    window.tokens.add(tokenId ?? "");
    if (key !== null) window.keys.add(`${namespace}/${key}`);
  }

  /** Begins a window, and forgets the one before the last. */
  rotate(): void {
    const operations = this.#samples * this.#current.stride;
    this.#previous = this.#current;
    this.#current = newWindow(Math.max(1, Math.floor(operations / SAMPLES_PER_WINDOW)));
    this.#samples = 0;
    this.#untilSample = Math.min(this.#untilSample, this.#current.stride);
  }

  /** `seconds`: since the previous window began. */
  report(seconds: number): HotSpots {
    const top = (kind: keyof HotSpots) =>
      busiest(
        [this.#previous, this.#current].flatMap((window) =>
          Array.from(window[kind].counts, ([name, count]) => ({
            name,
            perSecond: (count * window.stride) / seconds,
          })),
        ),
        HOT_REPORTED_MAX,
      );
    return { keys: top("keys"), namespaces: top("namespaces"), tokens: top("tokens") };
  }
}

function newWindow(stride: number): Window {
  const sketch = () => new Frequent(HOT_TRACKED_MAX);
  return { stride, keys: sketch(), namespaces: sketch(), tokens: sketch() };
}
