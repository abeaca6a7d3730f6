import { keyAfter } from "../../core/base/bytes.ts";
import type { NamespaceId } from "../../core/base/ids.ts";
import { REAP_STEP_ROWS } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { isDamage } from "../../env/sqlite.ts";
import type { Worker } from "../../env/worker.ts";
import { type Reaping, removeGone } from "./reap-acts.ts";

/** How often to poll for a new layout. */
const REST_MS = 2_000;
const START = new Uint8Array(0);

/**
 * Removes the rows of a deleted namespace as soon as this node learns of the deletion. That needs no agreement, so it
 * does not wait for members that are down. A pass costs one seek for each namespace that has rows.
 */
export class GoneNamespaces implements Worker {
  readonly name = "gone-namespaces";
  readonly #reaping: Reaping;
  /** The layout of the current or the last pass. */
  #layout: ActiveLayout | undefined;
  /** The pass has dealt with all ids up to this one. Null between passes. */
  #passed: number | null = null;
  /** The deleted namespace that is being cleared, and the key at which the next step resumes. */
  #clearing: { readonly namespace: number; start: Uint8Array } | null = null;
  #wake: (() => void) | undefined;

  constructor(reaping: Reaping) {
    this.#reaping = reaping;
  }

  /** Asks for another pass, for rows that an outdated node has sent since, or that could not be read. */
  checkAgain(): void {
    this.#layout = undefined;
    this.#wake?.();
  }

  wakeBy(wake: () => void): void {
    this.#wake = wake;
  }

  async step(): Promise<number> {
    const { membership, scheduler, store } = this.#reaping.r;
    if (this.#passed === null && membership.layout() === this.#layout) return REST_MS;
    await scheduler.turn("reaper");
    return store.whenMayCommit(() =>
      scheduler.runNow("reaper", (rows) => this.#slice(rows), this.name),
    );
  }

  #slice(rows: number): number {
    // Undefined while this node's layout is unconfirmed.
    const layout = this.#reaping.r.membership.layout();
    if (layout === undefined) return REST_MS;
    if (this.#passed === null && layout !== this.#layout) {
      this.#layout = layout;
      this.#passed = 0;
    }
    // Another layout may have brought the namespace back.
    if (this.#clearing && !isGone(layout, this.#clearing.namespace)) this.#clearing = null;
    for (let i = 0; i < rows && this.#passed !== null; i++) {
      if (this.#clear(Math.min(rows, REAP_STEP_ROWS))) break;
      this.#passed = this.#seek(layout, this.#passed);
    }
    return this.#passed === null ? REST_MS : 0;
  }

  /** Ids are sparse, so this asks the store for the next one that has rows. Null at the end. */
  #seek(layout: ActiveLayout, after: number): number | null {
    const { namespaces, nextNamespaceId } = layout.document;
    try {
      const namespace = this.#reaping.r.store.namespaceAfter(after);
      if (namespace === null || namespace >= nextNamespaceId) return null;
      if (isGone(layout, namespace)) this.#clearing = { namespace, start: START };
      return namespace;
    } catch (error) {
      if (!isDamage(error)) throw error;
      return namespaces.find(({ id }) => id > after)?.id ?? null;
    }
  }

  /** Removes some rows of the deleted namespace. False when there are no more. */
  #clear(limit: number): boolean {
    const clearing = this.#clearing;
    if (clearing === null) return false;
    try {
      const request = { ...clearing, end: null, reverse: false, limit };
      const { rows } = this.#reaping.r.store.scanHeads(request);
      const last = rows.at(-1);
      if (last !== undefined) {
        // If some of these rows remain, the next step starts at the same key.
        if (removeGone(this.#reaping, rows)) clearing.start = keyAfter(last.keyBytes);
        return true;
      }
    } catch (error) {
      if (!isDamage(error)) throw error;
    }
    this.#clearing = null;
    return false;
  }
}

/** An id that the layout has not allocated yet belongs to a newer layout. */
function isGone(layout: ActiveLayout, id: number): boolean {
  return id < layout.document.nextNamespaceId && !layout.namespaceById(id as NamespaceId);
}
