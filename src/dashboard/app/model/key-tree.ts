/** The open folders below a prefix. It holds only the rows that are shown, however many keys there are. */
import {
  compareKeys,
  type Entry,
  entryOf,
  type KeySource,
  type ListedKey,
  scanFolder,
} from "./folder-scan.ts";
import { FOLDER_ROWS, REVEAL_DEPTH_MAX } from "./limits.ts";

export interface Folder {
  readonly prefix: string;
  /** In the order of the store. */
  entries: Entry[];
  /** The last entry that was loaded, if more may follow. */
  end: Entry | undefined;
  /** Scans that are shown; 0 until the first has ended. */
  scans: number;
  isStale: boolean;
  /** Of the last load. */
  error: unknown;
  /** Set during a load: the changes since it began, which its result may lack. */
  missed: Map<string, ListedKey | undefined> | undefined;
}

export class KeyTree {
  readonly root: Folder;
  readonly #source: KeySource;
  readonly #onChange: () => void;
  readonly #folders = new Map<string, Folder>();

  /** Loads nothing until `refresh`. */
  constructor(source: KeySource, prefix: string, onChange: () => void) {
    this.#source = source;
    this.#onChange = onChange;
    this.root = this.#open(prefix);
  }

  /** Undefined if it is closed. */
  folder(prefix: string): Folder | undefined {
    return this.#folders.get(prefix);
  }

  async toggle(prefix: string): Promise<void> {
    if (!this.#folders.has(prefix)) return await this.#load(this.#open(prefix), "again");
    for (const name of this.#folders.keys())
      if (name.startsWith(prefix)) this.#folders.delete(name);
    this.#onChange();
  }

  /** Opens the folders above a key. They load at the next `refresh`. */
  reveal(name: string): void {
    let { prefix } = this.root;
    for (let depth = 0; depth < REVEAL_DEPTH_MAX && name.startsWith(prefix); depth++) {
      const entry = entryOf(prefix, { name, size: 0 }, this.#source.delimiters);
      if (!entry.isFolder) return;
      prefix = entry.name;
      if (!this.#folders.has(prefix)) this.#open(prefix);
    }
  }

  loadMore(folder: Folder): Promise<void> {
    return this.#load(folder, "more");
  }

  /** This key may have changed; without a name, any key. */
  invalidate(name?: string): void {
    for (const folder of this.#folders.values())
      folder.isStale ||= name?.startsWith(folder.prefix) ?? true;
  }

  /** Marks folders with an expired row as stale. It removes nothing, because this machine's clock may be wrong. */
  expire(nowMs: number): void {
    const isDue = ({ key }: Entry) => key.expiration !== undefined && key.expiration * 1000 < nowMs;
    for (const folder of this.#folders.values()) folder.isStale ||= folder.entries.some(isDue);
  }

  /** Loads the stale folders, and those whose error is worth a retry, one at a time. Never rejects. */
  async refresh(isTransient: (error: unknown) => boolean = () => false): Promise<void> {
    for (const folder of this.#folders.values()) {
      if (folder.isStale || isTransient(folder.error)) await this.#load(folder, "again");
    }
  }

  /** A key was put, or deleted if `key` is undefined. */
  apply(name: string, key: ListedKey | undefined): void {
    for (const folder of this.#folders.values()) {
      if (!name.startsWith(folder.prefix)) continue;
      folder.missed?.set(name, key);
      this.#applyTo(folder, name, key);
    }
    this.#onChange();
  }

  #open(prefix: string): Folder {
    const folder: Folder = {
      prefix,
      entries: [],
      end: undefined,
      scans: 0,
      isStale: true,
      error: undefined,
      missed: undefined,
    };
    this.#folders.set(prefix, folder);
    return folder;
  }

  #applyTo(folder: Folder, name: string, key: ListedKey | undefined): void {
    const { entries, end } = folder;
    const entry = entryOf(folder.prefix, key ?? { name, size: 0 }, this.#source.delimiters);
    const index = entries.findIndex((each) => each.name === entry.name);
    if (index >= 0) {
      if (key !== undefined) entries[index] = entry;
      else if (!entry.isFolder) entries.splice(index, 1);
      // Only a list can tell whether the subfolder has other keys.
      else folder.isStale ||= entries[index]?.key.name === name;
      folder.isStale ||= entries.length === 0 && end !== undefined;
      return;
    }
    if (key === undefined || (end !== undefined && compareKeys(entry.name, end.name) > 0)) return;
    entries.splice(
      entries.findLastIndex((each) => compareKeys(each.name, entry.name) < 0) + 1,
      0,
      entry,
    );
    if (entries.length <= Math.max(1, folder.scans) * FOLDER_ROWS) return;
    entries.pop();
    folder.end = entries.at(-1);
  }

  async #load(folder: Folder, extent: "again" | "more"): Promise<void> {
    const isMore = extent === "more" && folder.end !== undefined;
    if (isMore) folder.scans++;
    if (folder.missed !== undefined) {
      folder.isStale ||= isMore;
      return;
    }
    const missed: Folder["missed"] = new Map();
    folder.missed = missed;
    folder.isStale &&= isMore;
    this.#onChange();
    try {
      const entries = isMore ? [...folder.entries] : [];
      let end = isMore ? folder.end : undefined;
      let scansLeft = isMore ? 1 : folder.scans;
      do {
        const scan = await scanFolder(this.#source, folder.prefix, end);
        entries.push(...scan.entries);
        end = scan.isComplete ? undefined : entries.at(-1);
      } while (end !== undefined && --scansLeft > 0);
      Object.assign(folder, { entries, end, scans: Math.max(1, folder.scans), error: undefined });
      for (const [name, key] of missed) this.#applyTo(folder, name, key);
    } catch (error) {
      folder.error = error;
    }
    folder.missed = undefined;
    this.#onChange();
  }
}
