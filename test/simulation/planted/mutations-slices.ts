/** Bugs in the messages that several puts or gets share. */
import type { Mutation } from "./mutation.ts";

export const SLICE_MUTATIONS: readonly Mutation[] = [
  {
    name: "shared: gets ignore the records of all owners but the nearest",
    rule: "All owners of the quorum must agree",
    schedule: "sliced-reads",
    file: "src/replication/get/shared-reads.ts",
    find: "if (found !== undefined && !isSame(found, record)) return undefined;",
    replace: "",
  },
  {
    name: "shared: each get is paired with the record of the first",
    rule: "Each key gets its own record",
    schedule: "sliced-reads",
    file: "src/replication/get/shared-reads.ts",
    find: "this.#found(get.request, record, group.acks)",
    replace: "this.#found(get.request, group.gets[0].known, group.acks)",
  },
  {
    name: "shared: an ack is sent before its rows are durable",
    rule: "An ack means that all of its rows are durable",
    schedule: "hung-fsync-of-shared-write",
    file: "src/replication/put/write-slice-message.ts",
    find: "r.store.whenAllDurable(sequences)",
    replace: "Promise.resolve()",
  },
  {
    name: "shared: an ack waits for its first row only",
    rule: "An ack means that all of its rows are durable",
    schedule: "shared-write-in-two-commits",
    file: "src/replication/put/write-slice-message.ts",
    find: "r.store.whenAllDurable(sequences)",
    replace: "r.store.whenAllDurable(sequences.slice(0, 1))",
  },
  {
    name: "shared: a write that failed at an owner counts",
    rule: "Only acks count",
    schedule: "shared-writes-lost",
    file: "src/replication/put/shared-writes.ts",
    find: "if (isUsual && !this.#endsOnOneHost(member)) this.#count(member);",
    replace: "if (isUsual || ack === null) this.#count(member);",
  },
  {
    name: "shared: a coordinator counts itself before its commit",
    file: "src/replication/put/shared-writes.ts",
    find: "this.#durable.then(() => {",
    replace: "Promise.resolve().then(() => {",
  },
];
