/** Bugs in the path of large batches. */
import type { Mutation } from "./mutation.ts";

export const SLICE_MUTATIONS: readonly Mutation[] = [
  {
    name: "a slice of gets ignores the records of all owners but the nearest",
    schedule: "sliced-reads",
    file: "src/replication/bulk/slice-reader.ts",
    find: "if (isAgreed && record !== undefined &&",
    replace: "if (record !== undefined &&",
  },
  {
    name: "a slice of gets pairs each key with the record of the first",
    schedule: "sliced-reads",
    file: "src/replication/bulk/slice-reader.ts",
    find: "resolve(this.#found(request, record, acks));",
    replace: "resolve(this.#found(request, isOwner ? gets[0].known : record, acks));",
  },
];
