/**
 * The pages of `deleteAll`, whose contexts spare the deletes their own read
 * (docs/internals/plain-writes.md#a-delete-reads-all-owners-first).
 */

import type { BatchOperation, ListedKey, ListPage, ListPageOptions } from "../contract/types.ts";
import type { Requester } from "../transport/request.ts";
import type { Defaults } from "./defaults.ts";
import { lacksListMode, requestPage, withPageSize } from "./pages.ts";

/** From the request for a page. A later delete reads for itself, so that it also finds what was written since. */
const FRESH_MS = 2_000;

export class DeletePages {
  readonly #defaults: Defaults;
  readonly #sender: Requester;
  #mayAsk = true;
  #contexts = new Map<string, string | undefined>();
  #freshUntilMs = 0;

  constructor(defaults: Defaults, sender: Requester) {
    this.#defaults = defaults;
    this.#sender = sender;
  }

  async request(given: ListPageOptions): Promise<ListPage> {
    const options = withPageSize(given);
    const mode = this.#mayAsk ? "forDelete" : undefined;
    this.#contexts.clear();
    this.#freshUntilMs = this.#defaults.world.nowMs() + FRESH_MS;
    try {
      const page = await requestPage(this.#defaults, this.#sender, options, mode);
      const keys: readonly (ListedKey & { readonly listed?: string })[] = page.keys;
      this.#contexts = new Map(keys.map(({ name, listed }) => [name, listed]));
      return page;
    } catch (error) {
      if (mode === undefined || !lacksListMode(error, options)) throw error;
      this.#mayAsk = false;
      return await this.request(given);
    }
  }

  /** The deletes of the last page's keys, in their wire form. */
  withContexts(deletes: readonly BatchOperation[]): readonly BatchOperation[] {
    if (this.#defaults.world.nowMs() > this.#freshUntilMs) return deletes;
    return deletes.map((one) => ({ ...one, listed: this.#contexts.get(one.key) }));
  }
}
