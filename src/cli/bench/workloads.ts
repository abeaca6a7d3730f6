/** YCSB's core workloads, as requests of the client. A record is one value, so an update replaces all of it. */
import type { GyreClient } from "../../client/client.ts";
import type { ConsistencyName } from "../../client/contract/types.ts";
import type { Random } from "../../env/random.ts";
import { type Distribution, hashOf, latest, scrambledZipfian } from "./distributions.ts";

export type OperationName = "read" | "update" | "insert" | "read-modify-write";

interface Mix {
  readonly readPercent: number;
  /** What the other operations do. */
  readonly write: Exclude<OperationName, "read"> | null;
  readonly distribution: "zipfian" | "latest";
}

export const MIXES = {
  a: { readPercent: 50, write: "update", distribution: "zipfian" },
  b: { readPercent: 95, write: "update", distribution: "zipfian" },
  c: { readPercent: 100, write: null, distribution: "zipfian" },
  d: { readPercent: 95, write: "insert", distribution: "latest" },
  f: { readPercent: 50, write: "read-modify-write", distribution: "zipfian" },
} as const satisfies Record<string, Mix>;

export type WorkloadName = keyof typeof MIXES;

export interface WorkloadOptions {
  readonly workload: WorkloadName;
  readonly records: number;
  readonly valueBytes: number;
  readonly consistency: ConsistencyName | undefined;
}

export interface Operation {
  readonly name: OperationName;
  /** Resolves with false if its read found no value. Rejects with the client's error. */
  run(client: GyreClient): Promise<boolean>;
}

/** Values are slices of one random buffer, at this many offsets, so that making one costs nothing. */
const VALUE_OFFSETS = 65_536;

export function keyOf(record: number): string {
  return `user${hashOf(record)}`;
}

export class Workload {
  readonly options: WorkloadOptions;
  readonly #random: Random;
  readonly #choose: Distribution;
  readonly #bytes: Uint8Array;
  /** Records whose insert was acknowledged, in that order. Reads choose no others, because they might not exist. */
  readonly #inserted: number[] = [];
  #nextRecord: number;

  constructor(random: Random, options: WorkloadOptions) {
    this.options = options;
    this.#random = random;
    const isLatest = MIXES[options.workload].distribution === "latest";
    this.#choose = isLatest ? latest(random) : scrambledZipfian(random);
    this.#bytes = random.bytes(options.valueBytes + VALUE_OFFSETS);
    this.#nextRecord = options.records;
  }

  value(): Uint8Array {
    const offset = this.#random.below(VALUE_OFFSETS);
    return this.#bytes.subarray(offset, offset + this.options.valueBytes);
  }

  next(): Operation {
    const { readPercent, write }: Mix = MIXES[this.options.workload];
    const name = write === null || this.#random.below(100) < readPercent ? "read" : write;
    return { name, run: (client) => this.#run(name, client) };
  }

  async #run(name: OperationName, client: GyreClient): Promise<boolean> {
    const { consistency } = this.options;
    const record = name === "insert" ? this.#nextRecord++ : this.#existingRecord();
    const key = keyOf(record);
    const reads = name === "read" || name === "read-modify-write";
    const got = reads ? await client.get(key, { consistency }) : undefined;
    if (name !== "read")
      await client.put(key, this.value(), { consistency, context: got?.context ?? null });
    if (name === "insert") this.#inserted.push(record);
    return got?.status !== "missing";
  }

  #existingRecord(): number {
    const { records } = this.options;
    const index = this.#choose(records + this.#inserted.length);
    return index < records ? index : (this.#inserted[index - records] ?? 0);
  }
}
