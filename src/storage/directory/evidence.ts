import type { Files } from "../../env/files.ts";
import { VALUES_DIRECTORY } from "./values-directory.ts";

/** The log keeps its suffix, so that SQLite's own tools can still open the pair. */
const EVIDENCE_SUFFIXES = ["", "-wal", "-shm"];
const VALUES_SUFFIX = `-${VALUES_DIRECTORY}`;

/** Damaged databases that were moved aside: `gyre.db.damaged-1` and its companions. No start changes them. */
export class Evidence {
  readonly #files: Files;
  readonly #data: string;

  constructor(files: Files, data: string) {
    this.#files = files;
    this.#data = data;
  }

  /** The path of the next database to be moved aside. */
  get unusedName(): string {
    for (let n = 1; ; n++) {
      const name = `${this.#data}/gyre.db.damaged-${n}`;
      const isFree = [...EVIDENCE_SUFFIXES, VALUES_SUFFIX].every(
        (suffix) => !this.#files.exists(name + suffix),
      );
      if (isFree) return name;
    }
  }

  /** Moves the large values too. The new database would not reference them, so the sweeper would delete them. */
  moveAside(): void {
    const aside = this.unusedName;
    const values = `${this.#data}/${VALUES_DIRECTORY}`;
    const [anyValue] = this.#files.entries(values);
    if (anyValue !== undefined) this.#files.rename(values, aside + VALUES_SUFFIX);
    for (const suffix of EVIDENCE_SUFFIXES) {
      const file = `${this.#data}/gyre.db${suffix}`;
      if (this.#files.exists(file)) this.#files.rename(file, aside + suffix);
    }
  }
}
