/** The causes of a stalled rebalance, in words. The command line, the dashboard and the log all show these texts. */
import type { NodeId } from "../../core/base/ids.ts";
import { OBSTACLE_CAUSES } from "./work.ts";

/** The causes that members report, and those that only show in a poll of all members. */
export const STALL_CAUSES = [
  ...OBSTACLE_CAUSES,
  "unreachable",
  "old-layout",
  "last-voter",
  "unknown",
] as const;

export type StallCause = (typeof STALL_CAUSES)[number];

export interface Stall {
  readonly cause: StallCause;
  /** The node that needs attention. */
  readonly node: NodeId;
  readonly reason: string;
  readonly advice: string;
}

interface Names {
  /** The node that needs attention: its short id with its address, and without. */
  readonly name: string;
  readonly id: string;
  /** The short id of the node that ran into the problem. */
  readonly seenBy: string;
}

type Texts = (names: Names) => readonly [reason: string, advice: string];

export const STALL_TEXTS: Readonly<Record<StallCause, Texts>> = {
  unreachable: ({ name, id }) => [
    `${name} is unreachable`,
    `Start it again. If it will never return: gyre cluster remove ${id}`,
  ],
  "no-response": ({ name, seenBy }) => [
    `${seenBy} gets no response from ${name}`,
    "Check the network between the two nodes, and their logs",
  ],
  refused: ({ name, seenBy }) => [`${name} refuses the requests of ${seenBy}`, "Check its log"],
  "other-secret": ({ name, seenBy }) => [
    `${name} refuses to transfer rows with ${seenBy}, which signs with a different cluster secret`,
    "Finish rotating the secret, or upgrade that node",
  ],
  "disk-full": ({ name }) => [
    `The disk of ${name} is full`,
    "Free some space there, or stop the rebalance: gyre cluster abort",
  ],
  rebuilding: ({ name }) => [
    `${name} is rebuilding its own data first`,
    "Wait for that, and start any of its co-owners that is down",
  ],
  "copy-check": ({ name }) => [
    `${name} has not confirmed that its database is not an old copy`,
    "Check that it can reach the other nodes",
  ],
  "rows-missing": ({ name, seenBy }) => [
    `${name} cannot supply some of its rows to ${seenBy}`,
    "Check its log for damaged rows or values, and start any other owner that is down",
  ],
  hints: ({ name }) => [
    `${name} still holds hints for other nodes`,
    "Start the nodes that are down, and check that no disk is full",
  ],
  restoring: ({ name }) => [
    `${name} is still checking the rows of a restored backup`,
    "Wait for that, and start any node that is down",
  ],
  quarantine: ({ name, id }) => [
    `${name} holds quarantined rows, which no other node has`,
    `Restore those that you need, and drop the rest. To see them, run: gyre quarantine list --node ${id}`,
  ],
  settings: ({ name, seenBy }) => [
    `${seenBy} cannot sync settings and access tokens with ${name}`,
    "Check its log and its disk",
  ],
  "no-majority": ({ name }) => [
    `The voters cannot decide the next step, see ${name}`,
    "A majority of the voters must be up and have free space. If most will never return: gyre cluster force",
  ],
  "old-layout": ({ name }) => [
    `${name} has not adopted the newest layout`,
    "Check that its disk has free space, and that it can reach the voters",
  ],
  "last-voter": ({ name }) => [
    `${name} must remain a voter, because no node that stays can vote yet`,
    "Start the nodes that stay, and wait until they are ready",
  ],
  "rate-limit": ({ name }) => [
    `${name} is waiting for its rate limit`,
    "Raise the limit with gyre cluster rate",
  ],
  error: ({ name }) => [`${name} fails with an error`, "Check its log and its disk"],
  unknown: ({ name }) => [
    `${name} makes no progress and reports no cause`,
    "It may be copying a very large value. Otherwise check its log",
  ],
};
