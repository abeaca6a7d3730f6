/** The state of the data view for one namespace and prefix: a key tree that is kept current. */
import { isTransient } from "../kit/api.ts";
import { sleep, visible } from "../kit/browser.ts";
import type { Namespace } from "../kit/catalog.ts";
import { Store } from "../kit/store.ts";
import type { ListQuery } from "../model/folder-scan.ts";
import { KeyTree } from "../model/key-tree.ts";
import { POLL_MS } from "../model/limits.ts";
import { follow, type Liveness } from "./follow.ts";
import { listKeys } from "./values.ts";

export class LiveKeys {
  readonly tree: KeyTree;
  readonly liveness = new Store<Liveness>("connecting");
  /** Rises when the tree has changed, at most once a frame. */
  readonly version = new Store(0);
  /** Called with a key that has changed, or with none if any may have. */
  readonly #listeners = new Set<(name?: string) => void>();
  readonly #namespace: string;
  readonly #hasSiblings: boolean;
  readonly #stop = new AbortController();
  #frame = 0;

  constructor({ name: namespace, kind }: Namespace, prefix: string, delimiters: string) {
    this.#namespace = namespace;
    this.#hasSiblings = kind === "plain";
    const list = (query: ListQuery) => listKeys(namespace, query, this.#stop.signal);
    this.tree = new KeyTree({ list, delimiters }, prefix, () => {
      cancelAnimationFrame(this.#frame);
      this.#frame = requestAnimationFrame(() => this.version.set(this.version.value + 1));
    });
  }

  start(): void {
    void this.#maintain();
    void follow({
      namespace: this.#namespace,
      prefix: this.tree.root.prefix,
      signal: this.#stop.signal,
      onGap: this.reload,
      onLiveness: (liveness) => this.liveness.set(liveness),
      onKey: (name, key) => {
        this.tree.apply(name, key);
        // A watch also reports a delete that only hides a concurrent value. Only a list can tell.
        if (key === undefined && this.#hasSiblings) this.tree.invalidate(name);
        for (const listener of this.#listeners) listener(name);
      },
    });
  }

  /** Calls `act` whenever the key may have changed, until the result is called. */
  listen(name: string, act: () => void): () => void {
    const listener = (changed = name): void => {
      if (changed === name) act();
    };
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** After this, the tree sends no more requests. */
  stop(): void {
    this.#stop.abort();
  }

  readonly reload = (): void => {
    this.tree.invalidate();
    void this.tree.refresh();
    for (const listener of this.#listeners) listener();
  };

  async #maintain(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      this.tree.expire(Date.now());
      await this.tree.refresh(isTransient);
      await sleep(POLL_MS, signal);
      await visible(signal);
    }
  }
}
