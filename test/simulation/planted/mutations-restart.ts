/** Bugs in what a node does after a restart: the wait for co-owners, and the gaps of an outdated database. */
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
  {
    name: "outdated: a sole owner's rebuild ends without gaps",
    rule: "An outdated database reports no absence for shards without another owner",
    schedule: "outdated-sole-owner",
    file: "src/replication/replica/rebuild-state.ts",
    find: 'this.outdated.isSet ? "gap" : "all-heard"',
    replace: '"all-heard"',
  },
  {
    name: "outdated: a gap takes writes",
    rule: "Returning to the later directory loses no write",
    schedule: "outdated-sole-owner",
    file: "src/replication/replica/permissions.ts",
    find: "return !this.#rebuild.outdated.isGap(shard);",
    replace: "return true;",
  },
];
