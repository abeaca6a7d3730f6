/** Bugs that rely on a write which a full disk can still refuse. */
import type { Mutation } from "./mutation.ts";

export const FULL_DISK_MUTATIONS: readonly Mutation[] = [
  {
    name: "full disk: a conditional put is sent before its commit",
    rule: "A race at one node has one winner",
    checker: "one-winner",
    profile: "full-disks",
    file: "src/replication/put/put-path.ts",
    find: "put.judged === undefined ? this.#shared.add(early) : this.#sendAfterCommit(early)",
    replace: "this.#shared.add(early)",
    seed: 18,
  },
  {
    name: "full disk: a refused conditional put goes to the next owner ahead of its rivals",
    rule: "A race at one node has one winner",
    checker: "one-winner",
    profile: "full-disks",
    file: "src/replication/judge/turns.ts",
    find: "rivals.length === 0 ? null : this.#outlast(rivals, deadlineMs)",
    replace: "null",
    seed: 44,
  },
  {
    name: "full disk: a retry writes what it read before a rollback",
    rule: "A refused put is stored nowhere",
    checker: "honest-responses",
    schedule: "retry-beside-refused-put",
    file: "src/replication/replica/replica.ts",
    find: "const mayBeUncommitted = true;",
    replace: "const mayBeUncommitted = false;",
  },
];
