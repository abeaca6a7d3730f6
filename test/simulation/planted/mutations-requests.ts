/** Bugs that each break one rule of docs/internals/rebalance.md for gets and puts. */
import type { Edit, Mutation } from "./mutation.ts";

type Edits = Edit & Pick<Mutation, "also">;

/** A node executes a stale request if `condition` holds for the request's layout (`asked`) and its own (`held`). */
function executedIf(condition: string): Edits {
  return {
    file: "src/replication/data-guard.ts",
    find: "  if (held.moved === 0 || version < held.moved ||",
    replace: `const asked = globalThis.layouts.get(version);
      const owners = (layout, part) => JSON.stringify(layout.owners("default", 0)[part]);
      const same = (part) => owners(asked, part) === owners(held, part);
      if (held.moved === 0 || (version < held.moved && !(${condition})) ||`,
    // As if each request brought its layout along.
    also: [
      {
        file: "src/core/layout/active-layout.ts",
        find: "this.document = document;",
        replace:
          "this.document = document; (globalThis.layouts ??= new Map()).set(document.version, this);",
      },
    ],
  };
}

/** While a shard moves, a put needs this many acks from each owner `set` for which `condition` holds. */
function needing(count: string, condition: string): Edits {
  return {
    file: "src/replication/routing/plan.ts",
    find: "requirements.push(required.requirement);",
    replace: `const [present, next] = writes;
      const isCopying = route.owners.reads === present;
      requirements.push(next !== undefined && ${condition}
        ? { ...required.requirement, groups: [], needed: Math.min(set.length, ${count}) }
        : required.requirement);`,
    // Otherwise the W that the sibling records would still be required of each set.
    also: [{ file: "src/replication/routing/plan.ts", find: "if (isMet && ", replace: "if (" }],
  };
}

export const REQUEST_MUTATIONS: readonly Mutation[] = [
  {
    name: "ring: a request of any older layout is executed",
    rule: "A request from before a step is refused",
    checker: "strict-reads",
    schedule: "two-behind",
    ...executedIf("true"),
  },
  {
    name: "ring: an older request is executed if both sets are the same",
    rule: "A request from before a step is refused",
    checker: "strict-reads",
    schedule: "two-behind",
    ...executedIf('same("writes")'),
  },
  {
    name: "ring: an older request is executed if sets and step are the same",
    rule: "A request from before a step is refused",
    checker: "strict-reads",
    schedule: "there-and-back",
    ...executedIf('same("writes") && same("reads")'),
  },
  {
    name: "ring: an older get is executed if it asks the same owners",
    rule: "A request from before a step is refused",
    checker: "strict-reads",
    schedule: "there-and-back",
    ...executedIf('same("reads")'),
  },
  {
    name: "ring: a request of another generation is executed",
    rule: "A forced layout fences the older generation",
    checker: "layouts",
    schedule: "forced",
    ...executedIf("asked.document.generation !== held.document.generation"),
  },
  {
    name: "ring: a get counts responses from before a refusal",
    rule: "A request restarts after a refusal",
    checker: "strict-reads",
    schedule: "there-and-back",
    file: "src/replication/get/reader.ts",
    find: 'if (result.outcome === "stale-layout") continue;',
    replace:
      'if (result.outcome === "stale-layout") { request.key.heard = result.responses; continue; }',
    also: [
      {
        file: "src/replication/get/read-round.ts",
        find: "    const bodyBytesMax = this.#dataAsked",
        replace:
          "if (this.#key.heard?.has(node)) return this.#count(node, this.#key.heard.get(node));\nconst bodyBytesMax = this.#dataAsked",
      },
    ],
  },
  {
    name: "ring: reads ask the next owners while these copy",
    rule: "Reads ask the current owners until the switch",
    checker: "strict-reads",
    schedule: "stayer-lacks",
    file: "src/core/layout/shard-owners.ts",
    find: 'reads: phase === "copying" ? present : next,',
    replace: "reads: next,",
  },
  {
    name: "ring: writes need the next owners only",
    rule: "A write needs a quorum of both sets",
    checker: "strict-reads",
    schedule: "one-set-only",
    ...needing("0", "set === present"),
  },
  {
    name: "ring: writes need the current owners only, while others copy",
    rule: "A write needs a quorum of both sets",
    checker: "strict-reads",
    schedule: "one-set-only",
    ...needing("0", "set === next && isCopying"),
  },
  {
    name: "ring: writes need the next owners only, once they are read",
    rule: "A write needs a quorum of both sets",
    checker: "strict-reads",
    schedule: "one-set-only",
    ...needing("0", "set === present && !isCopying"),
  },
  {
    name: "ring: writes need as many next owners as current ones",
    rule: "Each set has its own quorum size",
    checker: "strict-reads",
    schedule: "more-copies",
    ...needing("requirements[0].needed", "set === next"),
  },
  {
    name: "ring: a put counts the ack of a lost database",
    rule: "An ack counts only while its database exists",
    checker: "strict-reads",
    schedule: "late-ack",
    file: "src/replication/put/fan-out.ts",
    find: "this.#tally.withdraw(gone);",
    replace: "",
  },
  {
    name: "ring: a leaving node accepts hints",
    rule: "A leaving node stays empty",
    checker: "custody",
    schedule: "parting-hint",
    file: "src/core/layout/active-layout.ts",
    find: "        !this.#leaving.has(node) &&\n",
    replace: "",
  },
  {
    name: "ring: a node is a fallback outside its region",
    rule: "Data stays in its region",
    checker: "regions",
    schedule: "region-away",
    file: "src/core/layout/active-layout.ts",
    find: 'const pinned = "regions" in compiled.policy ? region : "";',
    replace: 'const pinned = "";',
  },
];
