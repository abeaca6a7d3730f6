/** Bugs in the wait for co-owners after a restart. */
import type { Mutation } from "./mutation.ts";

export const RESTART_MUTATIONS: readonly Mutation[] = [
  {
    name: "restart: the wait for co-owners ends after the default time",
    rule: "With --wait-for-co-owners, a silent co-owner is awaited",
    schedule: "silent-co-owner",
    file: "src/replication/recovery/copy-check.ts",
    find: "this.#coOwnerWait?.goesOn(this.#met) === true",
    replace: "false",
  },
  {
    name: "restart: a node acknowledges writes while it waits for co-owners",
    rule: "A waiting node acknowledges nothing",
    schedule: "silent-co-owner",
    file: "src/replication/recovery/copy-check.ts",
    find: "return this.#coOwnerWait !== null && this.isPending;",
    replace: "return false;",
  },
];
