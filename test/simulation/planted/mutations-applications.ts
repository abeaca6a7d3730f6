/** Bugs that lose data on a healthy cluster, and that only the checker of what applications were told can see. */
import type { Mutation } from "./mutation.ts";

export const APPLICATION_MUTATIONS: readonly Mutation[] = [
  {
    name: "applications: the 404 of a key without a record has no context",
    rule: "No acknowledged update is lost",
    checker: "lost-update",
    profile: "applications",
    file: "src/service/outcomes.ts",
    find: "record === null ? sealer.ofContext(key, SEEN_NOTHING) :",
    replace: "record === null ? null :",
    seed: 6,
  },
  {
    name: "applications: an update without a resolver has no condition",
    rule: "No acknowledged update is lost",
    checker: "lost-update",
    profile: "applications",
    file: "src/client/operations/update-condition.ts",
    find: "if (isAtomic) return asGiven;",
    replace: "return isAtomic || hasOwn ? asGiven : null;",
  },
  {
    name: "applications: every owner judges conditions itself",
    rule: "Of racing conditional writes exactly one wins",
    checker: "several-winners",
    profile: "applications",
    file: "src/replication/judge/judge.ts",
    find: "return hasClusterVersion(this.#r.membership, 9);",
    replace: "return false;",
  },
  {
    name: "applications: a delete replaces only what its coordinator holds",
    rule: "A delete leaves no value that was acknowledged before it",
    checker: "survived-delete",
    profile: "applications",
    file: "src/replication/put/delete-read.ts",
    find: "return !isConditional(request) && !isBelowQuorum(request.consistency);",
    replace: "return false;",
    seed: 3,
  },
];
