/** What the founders (`--founders`) say about themselves, and what follows from that. founding.ts does the asking. */

import { type ClusterId, type NodeId, parseClusterId } from "../../core/base/ids.ts";
import { TransportError } from "../../env/transport.ts";
import { ADDRESS_CHARACTERS_MAX, FOUNDERS_MAX } from "../members/cluster-limits.ts";
import { controlMessage } from "../peers/wire/control-message.ts";
import type { PeerError } from "../peers/wire/peer-channel.ts";
import {
  boolean,
  count,
  type Decoded,
  list,
  nodeId,
  nullable,
  optional,
  ordinal,
  parsed,
  struct,
  text,
  wireStruct,
} from "../peers/wire/wire-struct.ts";

/** A founder's durable promise to help create no other cluster than this one, by this node. */
export type Reservation = Decoded<typeof reservationField>;

export interface FoundersRequest {
  readonly founders: readonly string[];
  /** The cluster that the sender is about to create. Null if it only asks. */
  readonly reserve: ClusterId | null;
}

export interface FounderReport {
  readonly id: NodeId;
  /** See ProcessIdentity. */
  readonly nonce: number;
  readonly founders: readonly string[];
  /**
   * Only an `empty` node helps to create a cluster. A `seeking` one knows that a cluster exists. A `forming` one
   * belongs to a cluster, but does not know it to be formed.
   */
  readonly state: "empty" | "gateway" | "seeking" | "forming" | "formed";
  readonly reservation: Reservation | null;
  /** Always sent as true. Without it, a founder of 0.8.0 would form a cluster without machine labels. */
  readonly knowsMachines?: boolean | undefined;
}

const clusterId = parsed(32, parseClusterId);
const founders = list(text(ADDRESS_CHARACTERS_MAX), FOUNDERS_MAX);
export const reservationField = struct({ clusterId, creator: nodeId });

/** The only message that a node serves before it belongs to a cluster. */
export const FOUNDERS = controlMessage({
  id: 92,
  name: "founders",
  onDiskFull: "nothing-stored",
  request: wireStruct<FoundersRequest>({ founders, reserve: nullable(clusterId) }),
  response: wireStruct<FounderReport>({
    id: nodeId,
    nonce: count,
    founders,
    state: ordinal(["empty", "gateway", "seeking", "forming", "formed"]),
    reservation: nullable(reservationField),
    knowsMachines: optional(boolean),
  }),
});

/** `failure` completes a sentence that begins with the address. */
export type Reply =
  | { readonly url: string; readonly report: FounderReport }
  | { readonly url: string; readonly report: null; readonly failure: string };

export type Verdict =
  /** The first founder may create the cluster, once all have reserved it. */
  | { readonly kind: "agreed" }
  /** The founder at `url` belongs to a cluster. */
  | { readonly kind: "exists"; readonly url: string }
  | { readonly kind: "blocked"; readonly reason: string }
  /** A cluster was reserved, and the first founder knows nothing of that. It may exist where no founder can see it. */
  | { readonly kind: "orphaned" };

/** `replies` has one for each founder, in the order of this node's list. */
export function judgeFounders(replies: readonly Reply[]): Verdict {
  const formed = replies.find(({ report }) => report?.state === "formed");
  if (formed !== undefined) return { kind: "exists", url: formed.url };
  const forming = replies.find(({ report }) => report?.state === "forming");
  const obstacles = replies.flatMap((reply) => {
    const obstacle = obstacleOf(reply, replies, forming !== undefined);
    return obstacle === null ? [] : `${reply.url} ${obstacle}`;
  });
  if (obstacles.length > 0) return { kind: "blocked", reason: obstacles.join("; ") };
  const first = replies[0]?.report;
  const isOfFirst = ({ clusterId, creator }: Reservation): boolean =>
    creator === first?.id && clusterId === first.reservation?.clusterId;
  const reservations = replies.flatMap(({ report }) => report?.reservation ?? []);
  if (!reservations.every(isOfFirst)) return { kind: "orphaned" };
  return forming === undefined ? { kind: "agreed" } : { kind: "exists", url: forming.url };
}

/** Once the cluster `exists`, a founder only has to join it, whatever its options are. */
function obstacleOf(reply: Reply, replies: readonly Reply[], exists: boolean): string | null {
  if (reply.report === null) return reply.failure;
  const { id, nonce, founders, state } = reply.report;
  const earliest = replies.find(({ report }) => report?.id === id) ?? reply;
  if (earliest !== reply) {
    return earliest.report?.nonce === nonce
      ? `is the same node as ${earliest.url}: list each founder once`
      : `has a copy of the data directory of ${earliest.url}: give it an empty one`;
  }
  if (exists) return null;
  if (founders.length === 0) return "was started without --founders";
  if (founders.join() !== replies.map(({ url }) => url).join()) {
    return `has another list, ${founders.join()}: give all nodes the same, in the same order`;
  }
  if (state === "gateway") return "is a gateway: list only storage nodes";
  if (state === "seeking") {
    return "looks for an existing cluster: it has --join or --replace, or a member has contacted it";
  }
  return null;
}

/** See Reply. */
export function failureOf(error: PeerError): string {
  switch (error.code) {
    case "unauthorized":
      return "does not accept this node's cluster secret: give all nodes the same";
    case "wrong_cluster":
      return "belongs to another cluster";
    case "unauthenticated_answer":
      return `responds, but not as a node: a proxy whose node is down, or another program (${error.message})`;
    case "expired":
    case "timeout":
      return "does not respond in time";
    default:
      return error.outcome === "refused"
        ? `refuses (${error.message})`
        : `cannot be reached (${transportFault(error) ?? error.message})`;
  }
}

/** The network's or the TLS handshake's own words. */
function transportFault({ cause }: Error): string | undefined {
  if (cause instanceof TransportError) return cause.message;
  return cause instanceof Error ? transportFault(cause) : undefined;
}
