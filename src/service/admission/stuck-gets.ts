/**
 * The gets that no longer count against their concurrency limit, by key. Further gets of such a key will wait for the
 * same fsync or owner, so they must not each hold a place until they are found stuck too.
 */
import { ADMISSION_STUCK_UNITS_MAX } from "../../core/base/limits.ts";
import { type Linked, LinkedList } from "./linked-list.ts";

interface Get<Self> extends Linked<Self> {
  readonly units: number;
  /** Monotonic. */
  readonly sinceMs: number;
}

export class StuckGets<Ticket extends Get<Ticket>> {
  readonly #byRow = new Map<string, LinkedList<Ticket>>();
  readonly #rows = new Map<Ticket, string>();
  units = 0;

  get isFull(): boolean {
    return this.units >= ADMISSION_STUCK_UNITS_MAX;
  }

  /** Whether a get of the key has been waiting since `beforeMs`. */
  has(namespace: string, key: string, beforeMs: number): boolean {
    const oldest = this.#byRow.get(rowOf(namespace, key))?.oldest ?? null;
    return oldest !== null && oldest.sinceMs <= beforeMs;
  }

  /** REQUIRES: the ticket is in no other list. */
  add(namespace: string, key: string, ticket: Ticket): void {
    const row = rowOf(namespace, key);
    const gets = this.#byRow.get(row) ?? new LinkedList<Ticket>();
    gets.add(ticket);
    this.#byRow.set(row, gets);
    this.#rows.set(ticket, row);
    this.units += ticket.units;
  }

  /** Ignores a ticket that is not here. */
  delete(ticket: Ticket): void {
    const row = this.#rows.get(ticket);
    if (row === undefined) return;
    const gets = this.#byRow.get(row);
    gets?.remove(ticket);
    if (gets?.oldest === null) this.#byRow.delete(row);
    this.#rows.delete(ticket);
    this.units -= ticket.units;
  }
}

function rowOf(namespace: string, key: string): string {
  return `${namespace}/${key}`;
}
