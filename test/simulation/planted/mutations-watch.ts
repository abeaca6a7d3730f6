/** Each rule of watch (docs/internals/watch.md), left out once. docs/development/planted-bugs.md has their numbers. */
import type { Mutation } from "./mutation.ts";

const ATOMIC = "src/replication/watch/confirmed-atomic.ts";
const CHANGES = "src/replication/watch/changes.ts";
const COVERAGE = "src/replication/watch/coverage.ts";
const FOLLOWER = "src/replication/watch/follower.ts";
const PASS = "src/replication/watch/pass.ts";
const POLLED = "src/replication/watch/polled-rows.ts";
const PROGRESS = "src/replication/watch/progress.ts";
const ROUND = "src/replication/watch/confirm-round.ts";
const ROWS = "src/replication/watch/changes-rows.ts";
const SERVICE = "src/replication/watch-service.ts";
const DISPATCHER = "src/replication/watch/dispatcher.ts";
const WATCHER = "src/replication/watch/watcher.ts";

const BUGS: readonly Mutation[] = [
  {
    name: "a full page of a scan is the last one",
    schedule: "watch-resume",
    file: ROWS,
    find: "this.last = { namespace, bytes: row.keyBytes };",
    replace: "",
  },
  {
    name: "a source trusts a ring that does not reach back",
    schedule: "watch-resume",
    file: "src/replication/watch/changes-ring.ts",
    find: "return this.#from <= after;",
    replace: "return this.#from <= after || after > 0;",
  },
  {
    name: "a source lists rows that are not durable",
    schedule: "watch-lost-commit",
    file: CHANGES,
    find: 'import { committed } from "../replica/rows.ts";',
    replace: "const committed = async (_, read) => read();",
  },
  {
    name: "a position holds in any database",
    schedule: "watch-new-database",
    file: PROGRESS,
    find: "if (position?.databaseTag === databaseTagOf(database)) {",
    replace: "if (position !== undefined) {",
  },
  {
    name: "a source without a position is followed from now",
    schedule: "watch-new-source",
    file: PROGRESS,
    find: "position === undefined && this.#isFromNow ?",
    replace: "position === undefined && (this.#isFromNow || this.#positions.size > 0) ?",
  },
  {
    name: "the position is that of the last page",
    schedule: "watch-between-pages",
    file: PASS,
    find: "pages.set(scan.source, page);",
    replace: "pages.set(scan.source, page); scan.to = { ...scan.to, sequence: page.sequence };",
  },
  {
    name: "a read may be older than the named head",
    schedule: "watch-named-early",
    file: ROUND,
    find: " && this.#reachesNamed(record)",
    replace: "",
  },
  {
    name: "nothing is written back",
    schedule: "watch-single-copy",
    file: ROUND,
    find: "isHeld: this.#isHeld(record)",
    replace: "isHeld: true",
  },
  {
    name: "only the owners that serve reads must hold a record",
    schedule: "watch-during-round",
    file: ROUND,
    find: "this.#question.route.owners.writes.every(",
    replace: "[this.#question.route.owners.reads].every(",
  },
  {
    name: "a read counts the response of a lost database",
    schedule: "watch-late-response",
    file: ROUND,
    find: " && !this.#superseded.has(node)",
    replace: "",
  },
  {
    name: "polled rows are used after a later read of their key",
    schedule: "watch-late-polls",
    file: DISPATCHER,
    find: "this.polledRows.noteResult(key);",
    replace: "",
  },
  {
    name: "polled rows are used after a newcomer has arrived",
    schedule: "watch-polls-before-newcomer",
    file: POLLED,
    find: "if (this.#subscriptions.arrivals > arrivals) return false;",
    replace: "",
  },
  {
    name: "polled rows are counted under a later layout",
    schedule: "watch-polls-before-move",
    file: POLLED,
    find: "return this.#hub.owners().layout === layout;",
    replace: "return true;",
    also: [{ file: ROUND, find: " && row.generations.length === owners.length", replace: "" }],
  },
  {
    name: "polled rows need not agree",
    schedule: "watch-polls-differ",
    file: "src/replication/watch/confirmed-read.ts",
    find: " || !round.isHeld) return null;",
    replace: ") return null;",
  },
  {
    name: "reads of one key overlap",
    schedule: "watch-slow-read",
    file: DISPATCHER,
    find: "this.#queues.set(key.id, queue);",
    replace: "",
  },
  {
    name: "a key that was told once is skipped",
    schedule: "watch-second-range",
    file: DISPATCHER,
    find: " && request.heads.every((head) => isCovered(last, head))",
    replace: "",
  },
  {
    name: "a widened range keeps its end",
    schedule: "watch-second-range",
    file: "src/replication/watch/subscriptions.ts",
    find: "wider.push({ ...range, end: (ranges[at] as KeyRange).end });",
    replace: "wider.push(range);",
  },
  {
    name: "a newcomer gets the result of an earlier read",
    schedule: "watch-newcomer",
    file: DISPATCHER,
    find: "listener.arrival > arrivals",
    replace: "false",
  },
  {
    name: "a newcomer that misses a result is not behind",
    schedule: "watch-during-write-back",
    file: DISPATCHER,
    find: "> arrivals) listener.fallBehind();",
    replace: "> arrivals) continue;",
  },
  {
    name: "a watcher with a full queue is not behind",
    schedule: "watch-slow-reader",
    file: DISPATCHER,
    find: "this.#overflow(listener);",
    replace: "continue;",
  },
  {
    name: "a follower passes a failed read",
    schedule: "watch-failed-read",
    file: FOLLOWER,
    find: "of this.#subscriptions.of(named.key))",
    replace: "of [])",
  },
  {
    name: "a watcher's own pass ignores a failed read",
    schedule: "watch-failed-read",
    file: "src/replication/watch/catch-up.ts",
    find: "pass.drop(named.sources);",
    replace: "return;",
  },
  {
    name: "a watcher joins a poll that lacks its range",
    schedule: "watch-second-range",
    file: FOLLOWER,
    find: " && group.sinceVersion <= this.#version",
    replace: "",
  },
  {
    name: "ranges that are widened again keep their version",
    schedule: "watch-widened-again",
    file: "src/replication/watch/subscriptions.ts",
    find: "if (ranges.length > max) this.version++;",
    replace: "",
  },
  {
    name: "one owner is enough for a mark",
    schedule: "watch-minority",
    file: COVERAGE,
    find: "newestFirst[majorityOf(owners.length) - 1]",
    replace: "newestFirst[0]",
  },
  {
    name: "a rebuilding source counts for a mark",
    schedule: "watch-rebuilding",
    file: PASS,
    find: "if (page.isRebuilding) scan.heard = null;",
    replace: "",
  },
  {
    name: "a source heard under an earlier layout counts",
    schedule: "watch-heard-before-copy",
    file: COVERAGE,
    find: "heard?.step === this.#step ?",
    replace: "heard ?",
  },
  {
    name: "a mark overtakes the queue",
    schedule: "watch-slow-reader",
    file: "src/replication/watch/outbox.ts",
    find: "this.#queue.push(shared)",
    replace: 'this.#queue[shared.event.kind === "sync" ? "unshift" : "push"](shared)',
  },
  {
    name: "an id lacks the next expiry",
    schedule: "watch-expiry",
    file: WATCHER,
    find: "dueMs: this.#expiries.dueMs,",
    replace: "dueMs: NONE,",
  },
  {
    name: "an id lacks its time",
    schedule: "watch-resume",
    file: WATCHER,
    find: "asOfMs: passedMs - (nowMs - untilMs),",
    replace: "asOfMs: 0,",
  },
  {
    name: "no pass asks for expired rows",
    schedule: "watch-expiry",
    file: WATCHER,
    find: "this.#expiries.dueMs - r.clock.nowForExpiryMs(),",
    replace: "NONE,",
  },
  {
    name: "an id never grows too old",
    schedule: "watch-old-id",
    file: WATCHER,
    find: "ageMs > this.#hub.idLifeMs || ",
    replace: "",
  },
  {
    name: "a row is reaped soon after it arrives",
    schedule: "watch-late-delete",
    file: "src/replication/reaping/retention.ts",
    find: "return sequence <= this.#rows.quietUpTo(nowMs);",
    replace: "return true;",
  },
  {
    name: "a row is reaped soon after its shard has moved",
    schedule: "watch-moved-delete",
    file: "src/replication/reaping/retention.ts",
    find: "if (nowMs - changedMs < this.#heldMs) return false;",
    replace: "",
  },
  {
    name: "the access token is checked only once",
    schedule: "watch-revoked",
    file: "src/http/routes/watch-route.ts",
    find: 'this.#auth.enter(this.#req, "any-token")',
    replace: '(this.permit ??= this.#auth.enter(this.#req, "any-token"))',
  },
  {
    name: "an older node counts as a source without changes",
    schedule: "watch-old-nodes",
    file: SERVICE,
    find: "return ask(this.#r, node, CHANGES, question, options);",
    replace: `const { channel, env } = this.#r;
    const isOlder = await channel.send(node, CHANGES, [], options).catch((error) => error.code === "unknown_kind");
    if (isOlder !== true) return ask(this.#r, node, CHANGES, question, options);
    await new Promise((resolve) => env.clock.after(question.waitMs, resolve));
    return { ...question.after, waitedMs: 0, rows: [], last: null, nextExpiryMs: Infinity };`,
  },
  {
    name: "the client dates a mark by its arrival",
    schedule: "watch-late-mark",
    file: "src/client/watch/connection.ts",
    find: "if (event) yield event;",
    replace:
      'if (event?.type === "sync") event.monotonicMs = world.nowMs(); if (event) yield event;',
  },
  {
    name: "a watch of one key needs every shard",
    schedule: "watch-narrow",
    file: WATCHER,
    find: "?? policy, this.#partition());",
    replace: "?? policy, null);",
  },
  {
    name: "a watch of one key follows another shard",
    schedule: "watch-narrow",
    file: WATCHER,
    find: "hashOf(hasher, range.namespace, range.start)",
    replace: "hashOf(hasher, range.namespace, range.end)",
  },
  {
    name: "a watcher keeps the followers of its first layout",
    schedule: "watch-narrow-move",
    file: WATCHER,
    find: "    this.#followOwners();",
    replace: "    this.#coverage = this.#currentCoverage();",
  },
  {
    name: "a former owner is still followed",
    schedule: "watch-narrow-move",
    file: WATCHER,
    find: "this.#hub.followers.release(former);",
    replace: "",
  },
  {
    name: "an id that names no owner resumes",
    schedule: "watch-narrow-unknown-owners",
    file: PROGRESS,
    find: 'this.#isUnverified = typeof start !== "string";',
    replace: "this.#isUnverified = false;",
  },
  {
    name: "a watcher's own pass verifies its id",
    schedule: "watch-narrow-unknown-owners",
    file: PROGRESS,
    find: "this.#strangers.has(source) || ",
    replace: "",
  },
  {
    name: "an id must name every owner",
    schedule: "watch-narrow-move",
    file: PROGRESS,
    find: "if (this.#isUnverified && ",
    replace: "if (this.#strangers.size > 0 && this.#strangers.size < this.#positions.size && ",
  },
  {
    name: "the named value with the highest ballot is told",
    schedule: "watch-lost-ballot",
    file: ATOMIC,
    find: "const read = await keys.value(job);",
    replace: `const [newest] = named.toSorted((a, b) => ballotOf(b) - ballotOf(a));
      const own = valueSiblingOf(r.store.read(key).record ?? null);
      if (newest && own?.dot.counter === ballotOf(newest)) return stateOf(r, request, own, 0);
      const read = await keys.value(job);`,
  },
  {
    name: "a get settles a newer value that was named",
    schedule: "watch-retried-write",
    file: ATOMIC,
    find: "if (isSettled(first)) return first;",
    replace: "return first;",
  },
  {
    name: "no get is queued behind a named value",
    schedule: "watch-abandoned-write",
    file: ATOMIC,
    find: "if (isSettled(first)) return first;",
    replace: "return isSettled(first) ? first : null;",
  },
  {
    name: "a watcher moves past a value that has lost",
    schedule: "watch-retried-write",
    file: ATOMIC,
    find: "return isSettled(state) ? state : null;",
    replace: "return state;",
  },
  {
    name: "a higher ballot covers any revision",
    schedule: "watch-retried-write",
    file: "src/replication/watch/key-state.ts",
    find: " && (value?.stamp ?? 0) < state.revision",
    replace: "",
  },
  {
    name: "a promise or a receipt is a change",
    schedule: "watch-refused-writes",
    file: CHANGES,
    find: "if (isOnlyConsensus(before, record)) return;",
    replace: "",
  },
  {
    name: "a key that was never written is named",
    schedule: "watch-refused-writes",
    file: ROWS,
    find: "return isAtomicRecord(record) && (valueSiblingOf(record)?.stamp ?? 0) === 0;",
    replace: "return false;",
  },
];

export const WATCH_MUTATIONS: readonly Mutation[] = BUGS.map((bug) => ({
  ...bug,
  name: `watch: ${bug.name}`,
}));
