/** Bugs to plant in the content and the availability of client responses. */
import type { Mutation } from "./mutation.ts";

export const RESPONSE_MUTATIONS: readonly Mutation[] = [
  {
    name: "no put finds a fallback",
    file: "src/replication/put/fan-out.ts",
    find: "if (timeoutMs <= 0 || !this.#mayAskFallbacks()) return false;",
    replace: "if (timeoutMs <= Number.POSITIVE_INFINITY) return false;",
    seed: 2,
  },
  {
    name: "no read finds a fallback",
    file: "src/replication/get/read-round.ts",
    find: 'purpose: "to-count" | "to-find"): boolean {\n',
    replace: 'purpose: "to-count" | "to-find"): boolean {\n    if (nowMs >= 0) return false;\n',
    seed: 2,
  },
  {
    name: "a 300 shows at most two siblings",
    file: "src/core/records/conflict.ts",
    find: "return { chosen: shown, live, deletedOrExpired };",
    replace: "return { chosen: shown.slice(-2), live, deletedOrExpired };",
    seed: 3,
  },
  {
    name: "hints are kept as if every write's W were one",
    file: "src/replication/put/fan-out.ts",
    find: "const fields = encodeHint(this.#fields, owner, needed);",
    replace: "const fields = encodeHint(this.#fields, owner, 1);",
    seed: 2,
  },
  {
    name: "a put's response does not continue its session",
    file: "src/http/routes/write-responses.ts",
    find: "withSession(given, deps.service, outcome.session)",
    replace: "withSession(given, deps.service, null)",
    seed: 2,
  },
  {
    name: "If-Match holds over several siblings",
    file: "src/replication/replica/precondition.ts",
    find: 'if (!("any" in ifMatch) && found.liveSiblings > 1 && context === null) return false;',
    replace: "",
    seed: 30,
  },
  {
    name: "regional reads: the cache serves a result of any age within a second",
    file: "src/service/stale-cache.ts",
    find: "nowMs - entry.beganMs < staleMs &&",
    replace: "Math.floor((nowMs - entry.beganMs) / 1000) * 1000 < staleMs &&",
    seed: 11,
  },
  {
    name: "regional reads: a write leaves its key in the cache",
    file: "src/service/outcomes.ts",
    find: "key has changed.\n  staleCache.evict(target.key);",
    replace: "key has changed.",
    seed: 21,
  },
  {
    name: "regional reads: a list at `one` shows deleted and expired keys",
    file: "src/replication/list/list-page.ts",
    find: "pushListed(keys, key.text, chosen, found, read);",
    replace:
      'pushListed(keys, key.text, this.#request.level === "one" ? merged.siblings : chosen, found, read);',
    seed: 3,
  },
  {
    name: "regional reads: a list at `one` asks one node, not one for each shard",
    file: "src/replication/list/list-cover.ts",
    find: "ownerLists.add(reads);",
    replace: 'if (ownerLists.size === 0 || scope.levels.join() !== "one") ownerLists.add(reads);',
    seed: 12,
  },
];
