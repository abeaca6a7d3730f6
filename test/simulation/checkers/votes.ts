/** A vote on a layout counts, at its proposer or in a response, only once it is durable. */
import { decode } from "@msgpack/msgpack";
import {
  ACCEPT,
  type Ballot,
  compareBallots,
  decodeBallot,
  PREPARE,
} from "../../../src/cluster/layout/acceptor.ts";
import { decodeLayout } from "../../../src/cluster/layout/layout-codec.ts";
import type { WireFields } from "../../../src/cluster/peers/wire/peer-channel.ts";
import { decodeRequest, decodeResponse } from "../../../src/cluster/peers/wire/peer-codec.ts";
import type { LayoutDocument } from "../../../src/core/layout/layout.ts";
import type { PeerRequest, PeerResponse } from "../../../src/env/transport.ts";
import type { SimNode } from "../sim-node.ts";
import type { Report } from "./report.ts";

const VOTE_META = "paxos/acceptor";
const LAYOUT_META = "layout/document";

export class VoteBook {
  readonly #nodes: readonly SimNode[];
  readonly #report: Report;
  /** By version: the nodes that have durably accepted some document, even if they have lost their disk since. */
  readonly #accepted = new Map<number, Set<string>>();
  readonly #layouts = new Map<number, LayoutDocument>();

  constructor(nodes: readonly SimNode[], report: Report) {
    this.#nodes = nodes;
    this.#report = report;
  }

  /** Call before the node's disk may be lost. */
  observe(node: SimNode): void {
    const vote = durableVote(node);
    if (vote?.hasAccepted !== true) return;
    this.#accepted.set(
      vote.version,
      new Set([...(this.#accepted.get(vote.version) ?? []), node.id]),
    );
  }

  /** The node has written a meta row. */
  noted(node: SimNode, name: string): void {
    if (name === VOTE_META) this.observe(node);
    const stored = name === LAYOUT_META ? node.disk.meta(name) : undefined;
    if (stored === undefined) return;
    const layout = decodeLayout(stored);
    if (this.#layouts.has(layout.version)) return;
    this.#layouts.set(layout.version, layout);
    const parent = this.#layouts.get(layout.version - 1);
    // The first layout, and one that an operator has forced, need no vote.
    if (parent?.generation !== layout.generation) return;
    for (const one of this.#nodes) this.observe(one);
    const votes = parent.voters.filter((id) => this.#accepted.get(layout.version)?.has(id));
    if (2 * votes.length > parent.voters.length) return;
    this.#report(
      "durable-votes",
      `node ${node.index} adopts layout ${layout.version} with ${votes.length} durable votes`,
    );
  }

  /** The node sends a response. */
  leaves(node: SimNode, request: PeerRequest, response: PeerResponse): void {
    // A vote is the only message in its request.
    if (response.status !== 200 || !request.path.endsWith("/messages")) return;
    const [kind, , fields] = decodeRequest(request.body).flat;
    if (kind !== PREPARE.id && kind !== ACCEPT.id) return;
    if (isRefusal(response)) return;
    const { version, ballot } = PREPARE.request.decode(fields as WireFields);
    const vote = durableVote(node);
    const isCovered =
      vote !== null &&
      (vote.version > version ||
        (vote.version === version &&
          compareBallots(vote.promised, ballot) >= 0 &&
          (kind === PREPARE.id || vote.hasAccepted)));
    if (isCovered) return;
    this.#report(
      "durable-votes",
      `the vote of node ${node.index} on layout ${version} leaves before it is durable`,
    );
  }
}

function durableVote(
  node: SimNode,
): { version: number; promised: Ballot; hasAccepted: boolean } | null {
  const stored = node.disk.durableMeta(VOTE_META);
  if (stored === undefined) return null;
  const [version, promised, accepted] = decode(stored) as WireFields;
  return {
    version: version as number,
    promised: decodeBallot(promised),
    hasAccepted: accepted !== null,
  };
}

function isRefusal({ body }: PeerResponse): boolean {
  return decodeResponse(body, 1)[0] !== 0;
}
