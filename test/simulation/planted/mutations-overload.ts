/** Bugs in admission control. */
import type { Mutation } from "./mutation.ts";

const ADMISSION = "src/service/admission/admission.ts";
const LIMIT = "src/service/admission/concurrency-limit.ts";
const DEMAND = "src/service/demand.ts";

export const OVERLOAD_MUTATIONS: readonly Mutation[] = [
  {
    name: "overload: a refused operation runs all the same",
    rule: "A refusal means that nothing was done",
    seed: 15,
    file: "src/service/entry.ts",
    find: "  return notAdmitted(given, usage);",
    replace: "begin(new Running(parts, operation, null, usage), work); return NOT_ADMITTED;",
  },
  {
    name: "overload: a client that has gone is served",
    rule: "No work for a client that has gone",
    schedule: "flood",
    file: LIMIT,
    find: 'if (waiter.client.isGone?.() === true) return "gone";',
    replace: "",
  },
  {
    name: "overload: a write starts although its time is nearly up",
    rule: "Waiting makes no write indeterminate",
    schedule: "flood",
    file: ADMISSION,
    find: "return Math.max(timeoutMs - finishMs,",
    replace: "return Math.max(timeoutMs + 1,",
  },
  {
    name: "overload: a standing queue is first in, first out",
    rule: "A standing queue serves the newest first",
    schedule: "flood",
    file: "src/service/admission/wait-queue.ts",
    find: "if (waitedMs < ADMISSION_FIFO_MS) return oldest;",
    replace: "return oldest;",
  },
  {
    name: "overload: all namespaces share one queue",
    rule: "Namespaces are isolated",
    schedule: "flood",
    file: ADMISSION,
    find: "this.#options.hasNamespace(namespace) ? namespace : OTHER;",
    replace: "OTHER;",
  },
  {
    name: "overload: administration queues",
    rule: "Administration never waits",
    schedule: "flood",
    file: "src/service/entry.ts",
    find: "return begin(new Running(parts, operation, null, null), work);",
    replace: `const queued = parts.admission.enter({ workClass: "write", cost: 1, namespace: given.namespace ?? "", tokenId: null, isContinuation: false, client: {} });
      const go = (late) => (late === null ? NOT_ADMITTED : begin(new Running(parts, operation, late, null), work));
      return queued instanceof Promise ? queued.then(go) : go(queued);`,
  },
  {
    name: "overload: the time in the queue does not count against the timeout",
    rule: "Waiting counts against the timeout",
    schedule: "stuck-window",
    file: "src/service/entry.ts",
    find: "return ((this.#ticket?.waitedMs ?? 0) + this.#lookupMs) | 0;",
    replace: "return 0;",
  },
  {
    name: "overload: stuck operations stay in the window",
    rule: "Stuck work leaves the window",
    schedule: "stuck-window",
    file: LIMIT,
    find: "else if (isStuck)",
    replace: "else if (false)",
  },
  {
    name: "overload: gets share the window of puts",
    rule: "Gets do not wait for puts",
    schedule: "stuck-window",
    file: DEMAND,
    find: 'return "read";',
    replace: 'return "write";',
  },
  {
    name: "overload: the window does not grow with the distance",
    rule: "The window covers the round trip",
    schedule: "distant-window",
    file: ADMISSION,
    find: "unitsPerMs * idleMs);",
    replace: "0);",
  },
  {
    name: "overload: a list costs as much as a get",
    rule: "A list pays for its size",
    schedule: "many-lists",
    file: DEMAND,
    find: "return scanCost(operation.limit);",
    replace: "return 1;",
  },
  {
    name: "overload: a busy node takes itself for a paused one",
    rule: "A busy node is not a paused node",
    schedule: "long-turn",
    file: "src/cluster/members/pause-detector.ts",
    find: "    this.#dueMs = nowMs + SUSPICION_TICK_MS;",
    replace: "    if (lateMs > 0) this.#dueMs = nowMs + SUSPICION_TICK_MS;",
  },
];
