/** How long a request may take while a majority of its owners is healthy. The figures are repeated here on purpose. */
import type { KeyState } from "../key-state.ts";
import type { World } from "../world.ts";

export type RequestKind = "get" | "put" | "list" | "add";

export interface Situation {
  readonly kind: RequestKind;
  readonly key: KeyState;
  /** The node that the client asks. */
  readonly node: number;
  /** The peer that this node cannot reach from the start of the request to its end, if any. */
  readonly silent: number | null;
  /** The other nodes cannot reach the peer either. */
  readonly isFrozen: boolean;
  /** What dead connections have swallowed meanwhile. */
  readonly swallowed: "nothing" | "requests" | "passes";
}

export interface Bound {
  readonly idealMs: number;
  /** For a request that meets a fault before the node can know of it. */
  readonly onsetMs: number;
}

/** A message waits for its batch for up to an eighth of a round trip, and at least this long. */
const PACE_MIN_MS = 1;
/** Deadlines are checked this often. */
const SWEEP_MS = 20;
/** A pass causes a ping after at most this long, beyond the peer's distance. */
const PING_AFTER_MS = 100;
/** Two passes, the running round and its own. */
const ADD_TRIPS = 4;
/** A new writer takes a term, and may lose it once to a rival. */
const HANDOVER_TRIPS = 4;
/** How long a pass is given if its receiver answers other requests, in hedges. */
const PASS_HEDGES = 4;

/** The longest round trip between these nodes, with its batching, turns of the event loop and fsyncs. */
function tripMs(world: World, from: readonly number[], to: readonly number[]): number {
  const { network, syncs } = world.options;
  const oneWayMs = Math.max(...from.flatMap((a) => to.map((b) => world.network.distanceMs(a, b))));
  const wireMs = 2 * oneWayMs * (1 + network.jitter);
  const localMs = 3 * network.turnMs + 4 * (syncs?.syncMs ?? 0);
  return (wireMs + localMs) * (1 + 1 / 8) + PACE_MIN_MS;
}

/** When a node stops waiting for a peer, and asks another owner or uses another connection. */
function hedgeMs(world: World, node: number): number {
  const all = world.nodes.map(({ index }) => index);
  return Math.max(150, 2 * tripMs(world, [node], all) + 50) + SWEEP_MS;
}

/** How long it takes to find a silent peer by a pass or a forward, which is not answered at once anyway. */
export function noticeMs(world: World, node: number): number {
  return PING_AFTER_MS + hedgeMs(world, node);
}

export function boundOf(world: World, situation: Situation): Bound {
  const { kind, key, node, silent, isFrozen, swallowed } = situation;
  const storage = world.nodes.filter(({ role }) => role === "storage").map(({ index }) => index);
  const asked = (kind === "list" ? storage : key.owners).filter((one) => one !== silent);
  const hedge = hedgeMs(world, node);
  if (key.kind === "atomic") {
    const trip = tripMs(world, [node, ...key.owners], key.owners);
    // A get whose votes differ is decided by the writer.
    const idealMs = (ADD_TRIPS + Number(kind === "get")) * trip;
    // The next owner may still reach the writer, so it has to find out for itself.
    const silentMs = (isFrozen ? 2 : 1) * noticeMs(world, node);
    const waitMs = swallowed === "passes" ? (PASS_HEDGES + 1) * hedge : silentMs;
    return { idealMs, onsetMs: idealMs + HANDOVER_TRIPS * trip + waitMs };
  }
  const isForwarded = kind === "put" && !key.owners.includes(node);
  const trip = tripMs(world, [node], asked);
  const idealMs = trip + (isForwarded ? tripMs(world, asked, asked) : 0);
  // One request tries a new connection, and the others are resent when it has its response.
  return { idealMs, onsetMs: idealMs + hedge + (swallowed === "nothing" ? 0 : trip) };
}
