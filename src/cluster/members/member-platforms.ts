/**
 * What the members run on. That stays the same for a process, so each peer asks once, and gossip carries only the bit
 * that says there is something to ask for. Writes use it to wait for a second host. No layout decision depends on it.
 */
import type { NodeId } from "../../core/base/ids.ts";
import { controlMessage } from "../peers/wire/control-message.ts";
import type { PeerChannel } from "../peers/wire/peer-channel.ts";
import { boolean, noFields, nullable, text, wireStruct } from "../peers/wire/wire-struct.ts";
import { askMember } from "./ask-member.ts";
import type { Member, MemberList } from "./member-list.ts";
import type { ProbeBudget } from "./probe-budget.ts";

/** The longest name of a Kubernetes node. */
export const HOST_CHARACTERS_MAX = 253;
/** Spreads the requests of a node that starts in a large cluster over several gossip rounds. */
const REQUESTS_PER_ROUND_MAX = 8;

export interface MemberPlatform {
  /** Equal for nodes of one region that run on one computer. Null if unknown. */
  readonly host: string | null;
  /** It runs with `durability=power`, but its runtime does not flush the drive's cache. */
  readonly lacksFullFsync: boolean;
}

export const PLATFORM = controlMessage({
  id: 28,
  name: "platform",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  request: noFields,
  response: wireStruct<MemberPlatform>({
    host: nullable(text(HOST_CHARACTERS_MAX)),
    lacksFullFsync: boolean,
  }),
});

export function ownPlatform(config: {
  readonly host?: string;
  readonly lacksFullFsync?: boolean;
}): MemberPlatform {
  return { host: config.host ?? null, lacksFullFsync: config.lacksFullFsync ?? false };
}

interface Known {
  readonly incarnation: number;
  readonly nonce: number;
  readonly platform: MemberPlatform;
}

export class MemberPlatforms {
  readonly #channel: PeerChannel;
  readonly #members: MemberList;
  readonly #budget: ProbeBudget;
  /** Weak, so that a node is forgotten when the list evicts it. */
  readonly #known = new WeakMap<Member, Known>();
  /** When each member was last asked, by the number of the round. Infinite until it responds or fails. */
  readonly #askedIn = new WeakMap<Member, number>();
  #round = 0;

  constructor(channel: PeerChannel, members: MemberList, budget: ProbeBudget) {
    this.#channel = channel;
    this.#members = members;
    this.#budget = budget;
  }

  /** Undefined until the node's current process has responded: a restarted node may have moved. */
  of(node: NodeId): MemberPlatform | undefined {
    const member = this.#members.get(node);
    const known = member && this.#known.get(member);
    if (member === undefined || known === undefined) return undefined;
    const { incarnation, nonce } = member.entry;
    return known.incarnation === incarnation && known.nonce === nonce ? known.platform : undefined;
  }

  /** Call once per gossip round. Members take turns, so that some behind cut links cannot keep the others waiting. */
  tick(): void {
    this.#round++;
    const due: Member[] = [];
    for (const member of this.#members.others()) {
      const { id, hasPlatform } = member.entry;
      if (!hasPlatform || member.state !== "up" || this.of(id) !== undefined) continue;
      if (this.#lastAsked(member) < this.#round) due.push(member);
    }
    due.sort((a, b) => this.#lastAsked(a) - this.#lastAsked(b));
    this.#budget.start(due.slice(0, REQUESTS_PER_ROUND_MAX), (member) => this.#ask(member));
  }

  #lastAsked(member: Member): number {
    return this.#askedIn.get(member) ?? 0;
  }

  async #ask(member: Member): Promise<void> {
    const { id, incarnation, nonce } = member.entry;
    this.#askedIn.set(member, Number.POSITIVE_INFINITY);
    const platform = await askMember(this.#channel, { id, state: "up" }, PLATFORM, undefined);
    this.#askedIn.set(member, this.#round);
    if (typeof platform !== "string") this.#known.set(member, { incarnation, nonce, platform });
  }
}
