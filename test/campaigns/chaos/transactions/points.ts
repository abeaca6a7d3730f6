/** Where a coordinator dies in a transaction on three keys, and what that must leave. Key 0 is the primary. */
import type { Trap } from "./traps.ts";

type Stop = readonly [when: Trap["when"], step: Trap["step"], key: 0 | 1 | 2];

export interface Point {
  readonly name: string;
  readonly stops: readonly Stop[];
  /** The condition of key 2 fails. */
  readonly isDoomed?: true;
  /** A write to key 1 then meets the intent at a second node, which dies here. */
  readonly secondStop?: Stop;
  /** The keys that are left with an intent. Key 1 is among them if any is. */
  readonly intents: readonly number[];
  readonly hasDecision?: true;
  readonly isCommitted?: true;
}

const DECIDED = { hasDecision: true, isCommitted: true } as const;
const BEFORE_COMMIT = { stops: [["before", "commit", 0]], intents: [1, 2] } as const;

function both(when: Trap["when"], step: Trap["step"]): Stop[] {
  return [
    [when, step, 1],
    [when, step, 2],
  ];
}

/** After a failed check, the coordinator sends it to the primary and drops its intents at the same time. */
function doomed(reject: Trap["when"], drop: Trap["when"]): Point {
  return {
    name: `${reject}-reject-${drop}-drop`,
    isDoomed: true,
    stops: [
      [reject, "reject", 0],
      [drop, "finish", 1],
    ],
    intents: drop === "before" ? [1] : [],
  };
}

export const POINTS: readonly Point[] = [
  { name: "before-locks", stops: both("before", "lock"), intents: [] },
  {
    name: "between-locks",
    stops: [
      ["after", "lock", 1],
      ["before", "lock", 2],
    ],
    intents: [1],
  },
  { name: "after-locks", stops: both("after", "lock"), intents: [1, 2] },
  { name: "before-commit", ...BEFORE_COMMIT },
  { name: "after-commit", stops: [["after", "commit", 0]], intents: [1, 2], ...DECIDED },
  { name: "before-finishes", stops: both("before", "finish"), intents: [1, 2], ...DECIDED },
  {
    name: "between-finishes",
    stops: [
      ["before", "finish", 1],
      ["after", "finish", 2],
    ],
    intents: [1],
    ...DECIDED,
  },
  { name: "after-finishes", stops: both("after", "finish"), intents: [], ...DECIDED },
  { name: "before-forget", stops: [["before", "forget", 0]], intents: [], ...DECIDED },
  { name: "after-forget", stops: [["after", "forget", 0]], intents: [], isCommitted: true },
  doomed("before", "before"),
  doomed("before", "after"),
  doomed("after", "before"),
  doomed("after", "after"),
  { name: "before-abort", ...BEFORE_COMMIT, secondStop: ["before", "abort", 0] },
  { name: "after-abort", ...BEFORE_COMMIT, secondStop: ["after", "abort", 0] },
];
