/** Each condition under which the state of a watch needs no read of a key (docs/internals/watch.md), left out once. */
import type { Mutation } from "./mutation.ts";

const DEAD_KEYS = "src/replication/watch/dead-keys.ts";
const DISPATCHER = "src/replication/watch/dispatcher.ts";
const PAGED = "src/replication/watch/paged-rows.ts";
const STATE = "src/replication/watch/changes-state.ts";

const BUGS: readonly Mutation[] = [
  {
    name: "a pass forgets what earlier passes have told",
    schedule: "watch-dead-after-pass",
    file: DEAD_KEYS,
    find: "this.#toldOutsidePass = this.#told.copy();",
    replace: "",
  },
  {
    name: "a pass knows only what the previous one has told",
    schedule: "watch-dead-after-pass",
    file: DEAD_KEYS,
    find: "this.#toldOutsidePass = this.#told.copy();",
    replace:
      "this.#toldOutsidePass = this.recent ?? new KeyFilter(); this.recent = new KeyFilter();",
    also: [{ file: DEAD_KEYS, find: "this.#told.add(key);", replace: "this.recent?.add(key);" }],
  },
  {
    name: "the keys that a pass tells are not noted",
    schedule: "watch-dead-after-pass",
    file: DEAD_KEYS,
    find: "this.#told.add(key);",
    replace: "if (!isFromPass) this.#told.add(key);",
  },
  {
    name: "the keys that polls tell are noted only for the running pass",
    schedule: "watch-dead-after-poll",
    file: DEAD_KEYS,
    find: "this.#told.add(key);",
    replace: "if (isFromPass) this.#told.add(key);",
  },
  {
    name: "the keys that polls tell are noted only for later passes",
    schedule: "watch-dead-during-pass",
    file: DEAD_KEYS,
    find: "if (!isFromPass) this.#toldOutsidePass.add(key);",
    replace: "",
  },
  {
    name: "polls and the pass are confused",
    schedule: "watch-dead-during-pass",
    file: DEAD_KEYS,
    find: "if (!isFromPass) this.#toldOutsidePass",
    replace: "if (isFromPass) this.#toldOutsidePass",
  },
  {
    name: "a told key is looked up in another slot",
    schedule: "watch-dead-during-pass",
    file: DEAD_KEYS,
    find: "& (1 << (slot % 8))) !== 0",
    replace: "& (1 << ((slot + 1) % 8))) !== 0",
  },
  {
    name: "a key is omitted while it is being read",
    schedule: "watch-dead-during-read",
    file: DEAD_KEYS,
    find: "if (!this.#hub.dispatcher.omit(key)) return false;",
    replace: "this.#hub.dispatcher.omit(key);",
  },
  {
    name: "polled rows outlive an omission",
    schedule: "watch-dead-before-polls",
    file: DISPATCHER,
    find: "this.polledRows.noteResult(dead);",
    replace: "",
  },
  {
    name: "a minority's tombstone is omitted",
    schedule: "watch-dead-at-one-owner",
    file: DEAD_KEYS,
    find: "if (!owners?.writes.every(isHeld)) return false;",
    replace: "",
  },
  {
    name: "an omission has no witnesses",
    schedule: "watch-dead-lost-witness",
    file: DEAD_KEYS,
    find: "if (!owners.all.every(holds)) for",
    replace: "if (false) for",
  },
  {
    name: "a majority needs no witnesses",
    schedule: "watch-dead-lost-witness",
    file: DEAD_KEYS,
    find: "if (!owners.all.every(holds)) for",
    replace: "if (!isHeld(owners.all)) for",
  },
  {
    name: "a lost witness is ignored",
    schedule: "watch-dead-lost-witness",
    file: DEAD_KEYS,
    find: "if (hasLostWitness) return null;",
    replace: "",
  },
  {
    name: "the last page's witnesses are not asked",
    schedule: "watch-dead-lost-witness",
    file: DEAD_KEYS,
    find: "return this.#witnesses.size > 0;",
    replace: "return false;",
  },
];

const STATE_BUGS: readonly Mutation[] = [
  {
    name: "a run is skipped although it has rows that are not settled",
    rule: "Watch rule 29",
    schedule: "watch-dead-after-settled",
    file: STATE,
    find: "settled === 0 || sequence > settled)",
    replace: "settled === 0)",
  },
  {
    name: "a live row is left out because it is settled",
    rule: "Watch rule 29",
    schedule: "watch-dead-after-settled",
    file: STATE,
    find: "return !isSkippable(r, range.namespace, row, deadAtMs);",
    replace: "return false;",
  },
  {
    name: "a minority's row is told without a write-back",
    rule: "Watch rule 30",
    schedule: "watch-state-at-one-owner",
    file: PAGED,
    find: " || !isHeld(owners.reads) || !owners.writes.every(isHeld)",
    replace: "",
  },
  {
    name: "a page's row is told after a newer state",
    rule: "Watch rule 30",
    schedule: "watch-state-after-poll",
    file: DISPATCHER,
    find: "this.polledRows.noteShared(key);",
    replace: "",
  },
  {
    name: "a page's row is told while the key is being read",
    rule: "Watch rule 30",
    schedule: "watch-state-during-read",
    file: DISPATCHER,
    find: "vouchers.size === 0 || this.#queues.has(key.id)",
    replace: "vouchers.size === 0",
  },
  {
    name: "polled rows outlive a page's row",
    rule: "Watch rule 30",
    schedule: "watch-state-before-polls",
    file: DISPATCHER,
    find: "this.polledRows.noteResult(named.key);",
    replace: "",
  },
];

export const DEAD_KEY_MUTATIONS: readonly Mutation[] = [
  ...BUGS.map((bug) => ({ ...bug, name: `watch, dead keys: ${bug.name}`, rule: "Watch rule 24" })),
  ...STATE_BUGS.map((bug) => ({ ...bug, name: `watch, state: ${bug.name}` })),
];
