/** What a node remembers of the full backups that read its rows in key order. */
import { utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import { DiskFullError } from "../../env/disk.ts";
import { BACKUP_PASSES_META } from "../../storage/contract/meta-names.ts";
import type { RecordStore } from "../../storage/contract/record-store.ts";
import { BEFORE_ALL, compareKeys, type KeyName } from "./backup-messages.ts";
import { PassBudget } from "./pass-budget.ts";
import { PassCount } from "./pass-count.ts";

/** Beyond this, the pass that was idle longest is dropped. */
const PASSES_MAX = 8;

export interface Pass {
  readonly count: PassCount;
  readonly budget: PassBudget;
  /** The first row of the last response. */
  firstSent: KeyName | undefined;
  /** The first of the new rows that a response has last passed over. */
  firstSkipped: KeyName | undefined;
}

function newPass(): Pass {
  return {
    count: new PassCount(),
    budget: new PassBudget(),
    firstSent: undefined,
    firstSkipped: undefined,
  };
}

/** The passes that began since the last repair. Their names are stored, so that a restarted node can count anew. */
export class Passes {
  readonly #store: RecordStore;
  /** By pass and database id, the most recently used last. */
  readonly #passes = new Map<string, Pass>();

  constructor(store: RecordStore) {
    this.#store = store;
    const stored = store.meta.get(BACKUP_PASSES_META);
    for (const name of stored ? (JSON.parse(utf8Decode(stored)) as string[]) : [])
      this.#passes.set(name, newPass());
    store.observeRows({
      changed: ({ namespace, bytes: keyBytes }, before, after) => {
        const isOverwrite = (before === null) === (after === null);
        if (isOverwrite) return;
        for (const { count } of this.#passes.values())
          count.changed({ namespace, keyBytes }, after === null ? -1 : 1);
      },
      lost: () => {
        for (const { count } of this.#passes.values()) count.fail();
      },
    });
  }

  /** The pass of a page that begins after this key. Undefined if this database did not see the pass begin. */
  get(id: number, after: KeyName): Pass | undefined {
    const name = `${id}/${this.#store.databaseId}`;
    const known = this.#passes.get(name);
    if (known === undefined)
      return compareKeys(after, BEFORE_ALL) > 0 ? undefined : this.#begin(name);
    this.#passes.delete(name);
    this.#passes.set(name, known);
    return known;
  }

  #begin(name: string): Pass {
    // No request tells a node that a backup is over, so this is when finished passes release their last page.
    for (const { count } of this.#passes.values()) if (count.isAtEnd) count.forgetOpenPage();
    const pass = newPass();
    this.#passes.set(name, pass);
    const [idlest] = this.#passes.keys();
    if (this.#passes.size > PASSES_MAX && idlest !== undefined) this.#passes.delete(idlest);
    this.#saveNames();
    return pass;
  }

  #saveNames(): void {
    const names = utf8Encode(JSON.stringify([...this.#passes.keys()]));
    try {
      this.#store.setMetaSoon(BACKUP_PASSES_META, names);
    } catch (error) {
      // A full disk must not stop a backup.
      if (!(error instanceof DiskFullError)) throw error;
    }
  }
}
