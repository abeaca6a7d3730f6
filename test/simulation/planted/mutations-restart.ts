/** Bugs in the wait for co-owners after a restart. */
import type { Mutation } from "./mutation.ts";

export const RESTART_MUTATIONS: readonly Mutation[] = [
  {
    name: "restart: the wait for co-owners ends after the default time",
    schedule: "silent-co-owner",
    file: "src/replication/recovery/copy-check.ts",
    find: "this.#coOwnerWait?.goesOn(this.#met) === true",
    replace: "false",
  },
  {
    name: "restart: a node acknowledges writes while it waits for co-owners",
    schedule: "silent-co-owner",
    file: "src/replication/recovery/copy-check.ts",
    find: "return this.#coOwnerWait !== null && this.isPending;",
    replace: "return false;",
  },
];
