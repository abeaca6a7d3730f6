/** Bugs in the handling of silent peers (docs/decisions/0088-route-by-unanswered-requests.md). */
import type { Mutation } from "./mutation.ts";

export const GRAY_MUTATIONS: readonly Mutation[] = [
  {
    name: "gray: a forward is hedged",
    schedule: "late-forward",
    file: "src/replication/put/forward.ts",
    find: "const response = await sendPut(r, node, request, encode, timeoutMs, group);",
    replace: `const overdue = new Promise((resolve) => r.env.clock.after(r.lag.overdueMs(node), () => resolve(null)));
      const response = await Promise.race([sendPut(r, node, request, encode, timeoutMs, group), overdue]);
      if (response === null) continue;`,
  },
  {
    name: "gray: a forward is resent",
    schedule: "late-forward",
    file: "src/replication/messages/forward-message.ts",
    find: "isAwaited: true,",
    replace: "isAwaited: true, isRepeatable: true,",
    also: [
      {
        file: "src/replication/peer-service.ts",
        find: "if (this.#forwarded.has(id)) {",
        replace: "if (false) {",
      },
    ],
  },
  {
    name: "gray: a refusal of the second copy means that nothing was stored",
    schedule: "full-between-copies",
    file: "src/cluster/peers/caller/peer-message.ts",
    find: "refusal(fields, response.isRepeated === true)",
    replace: "refusal(fields, false)",
  },
  {
    name: "gray: owners are ordered without their lag",
    schedule: "silent-owner",
    file: "src/replication/routing/route.ts",
    find: "const waitedMs = r.lag.waitedMs(node);",
    replace: "const waitedMs = 0;",
  },
  {
    name: "gray: an overdue owner gets a fallback for a put",
    schedule: "slow-owners",
    file: "src/replication/put/fan-out.ts",
    find: "Math.max(r.patienceMs(node, leftMs), heavyMs)",
    replace: "Math.max(r.lag.overdueMs(node), heavyMs)",
    also: [
      {
        file: "src/replication/put/shared-writes.ts",
        find: "this.#sentMs + patienceMs(node, leftMs)",
        replace: "this.#sentMs + this.#r.lag.overdueMs(node)",
      },
    ],
  },
  {
    name: "gray: an overdue owner gets a fallback for a get",
    schedule: "slow-owners",
    file: "src/replication/get/read-round.ts",
    find: "(this.#sloppy && this.#r.isSilent(node))",
    replace: "(this.#sloppy && this.#r.lag.isOverdue(node))",
  },
  {
    name: "gray: a slow forward causes no ping",
    schedule: "only-forwards",
    file: "src/cluster/peers/lanes/direct-lane.ts",
    find: "kind.isAwaited && pinger?.begin(queuedMs)",
    replace: "undefined",
  },
  {
    name: "gray: a past stall lengthens the wait for an owner",
    schedule: "silent-owner",
    file: "src/replication/routing/peer-patience.ts",
    find: "Math.min(r.patienceMs(node, leftMs), r.lag.overdueMs(node))",
    replace: "r.patienceMs(node, leftMs)",
  },
  {
    name: "gray: stalls move the median",
    schedule: "silent-nearby-writer",
    file: "src/cluster/peers/lanes/peer-lane.ts",
    find: "if (queuedMs >= this.#stallEndMs) ",
    replace: "",
  },
  {
    name: "gray: nothing is resent",
    schedule: "silent-owner",
    file: "src/cluster/peers/caller/resender.ts",
    find: "this.#unheard.add(unheard);",
    replace: "",
  },
  {
    name: "gray: the second copy takes a pooled connection",
    schedule: "dead-pool",
    file: "src/cluster/peers/caller/resender.ts",
    find: "isTrial ? { deadForMs: resentMs - sentMs } : {}",
    replace: "{}",
  },
  {
    name: "gray: a request is resent before it is overdue",
    schedule: "silent-owner",
    file: "src/cluster/peers/caller/resender.ts",
    find: "return usualMs + bytes / THIN_LINK_BYTES_PER_MS;",
    replace: "return medianMs;",
  },
  {
    name: "gray: large records share the lane of small ones",
    schedule: "thin-link",
    file: "src/cluster/peers/peer-client.ts",
    find: "options.isHeavy === true ? peer.heavy : peer.lane",
    replace: "peer.lane",
  },
  {
    name: "gray: an owner competes with a writer that it cannot reach",
    schedule: "silent-writer",
    file: "src/replication/atomic/router.ts",
    find: "if (relay !== undefined) return relay;",
    replace: "",
  },
  {
    name: "gray: an owner that misses the writes takes the key for idle",
    schedule: "silent-writer",
    file: "src/replication/atomic/passing.ts",
    find: "this.#terms.served(key);",
    replace: ";",
  },
  {
    name: "gray: an owner that was made to write competes until it wins",
    schedule: "forced-writers",
    file: "src/replication/atomic/router.ts",
    find: "hops >= HOPS_MAX && !wasOutvoted",
    replace: "hops >= HOPS_MAX",
  },
  {
    name: "gray: a pass waits for an overdue owner",
    schedule: "silent-nearby-writer",
    file: "src/replication/atomic/passing.ts",
    find: "if (atMs >= endMs || r.lag.isOverdue(node)) moveOn();",
    replace: "if (atMs >= endMs) moveOn();",
  },
];
