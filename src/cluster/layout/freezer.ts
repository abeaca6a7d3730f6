/**
 * Stops all writes to an empty cluster until the next layout is decided, so that shards can change owners without a
 * rebalance. A member that holds a row refuses to freeze.
 */

import { isBytes } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { DECISION_TIMEOUT_MS, FREEZE_REQUEST } from "../members/cluster-limits.ts";
import { call, controlMessage } from "../peers/wire/control-message.ts";
import { PeerError } from "../peers/wire/peer-channel.ts";
import { boolean, int, noFields, wireStruct } from "../peers/wire/wire-struct.ts";
import { refusal, requireVersion } from "./acceptor.ts";
import type { Uses } from "./consensus-parts.ts";
import type { AdoptedLayout } from "./layout-store.ts";
import { unchanged } from "./version-finisher.ts";

interface FreezeRequest {
  readonly version: number;
  /** The member only reports whether it would freeze. */
  readonly onlyAsking: boolean;
}

export const FREEZE = controlMessage({
  id: 20,
  name: "freeze",
  onDiskFull: "nothing-stored",
  request: wireStruct<FreezeRequest>({ version: int(1), onlyAsking: boolean }),
  response: noFields,
});

/** #freezeOne's result for a member that froze, or would. Any other result is a refusal code. */
const FROZEN = "";
/** Refusals that a later attempt overcomes without an operator. */
const PASSING = new Set(["not_empty", "abstains", "undecided", "stale_layout", "behind"]);

export interface FreezerParts
  extends Uses<"env" | "channel" | "self" | "layouts" | "acceptor" | "proposer"> {
  /** True also when the only rows are not committed yet. */
  readonly hasRows: () => boolean;
}

export class Freezer {
  readonly #parts: FreezerParts;
  #failure: string | null = null;
  /** The layout version under which a member last refused because it holds rows. */
  #rowsFoundUnder = 0;

  constructor(parts: FreezerParts) {
    this.#parts = parts;
  }

  /** Why the last `freezeAll` failed, for the operator. Null if it did not, or needs none. */
  get failure(): string | null {
    return this.#failure;
  }

  /** Gossip counts only live keys, so only a refusal tells of a member that holds nothing but tombstones. */
  get hasFoundRows(): boolean {
    return this.#rowsFoundUnder > 0 && this.#rowsFoundUnder === this.#parts.layouts.version;
  }

  /** Handles `freeze`. @throws PeerError, `not_empty` among others. */
  respond({ version, onlyAsking }: FreezeRequest): void {
    const { layouts, hasRows, acceptor } = this.#parts;
    requireVersion(layouts, version);
    if (hasRows()) throw refusal("not_empty", "This member holds data");
    // A recovering member may rely on this node's vow not to freeze under this version (LayoutStore.vowUnfrozen). If
    // this node lost its own database, it may have made such a vow and forgotten it.
    if (layouts.vowedUnfrozen || layouts.abstainsThrough > version) {
      throw refusal("abstains", "Another version must be decided first");
    }
    if (onlyAsking && acceptor.acceptedVersion() > 0) throw refusal("undecided", "Try later");
    if (!onlyAsking) layouts.freeze(version);
  }

  /** Freezes all storage members. True if all are empty and accept no more writes under this version. */
  async freezeAll(current: AdoptedLayout): Promise<boolean> {
    const { env, proposer } = this.#parts;
    const { version, members } = current.document;
    const storage = members.filter((m) => m.role === "storage").map((m) => m.id);
    const ask = (onlyAsking: boolean): Promise<readonly string[]> =>
      Promise.all(storage.map((node) => this.#freezeOne(node, { version, onlyAsking })));
    this.#failure = null;
    // Dry run first. Otherwise a cluster with data would stop accepting writes whenever a node asks to join.
    const asked = await ask(true);
    if (asked.every((outcome) => outcome === FROZEN)) {
      if ((await ask(false)).every((outcome) => outcome === FROZEN)) return true;
    } else if (!asked.includes("abstains")) return false;
    // Some members are frozen until a newer version is decided, or have vowed not to freeze under this one. A new
    // version with the same content clears both.
    await proposer.decide(unchanged(current), env.clock.monotonicMs() + DECISION_TIMEOUT_MS);
    return false;
  }

  /** Freezes one member, or only asks it. Returns FROZEN, or the code of its refusal. */
  async #freezeOne(node: NodeId, request: FreezeRequest): Promise<string> {
    const { env, self, channel, layouts } = this.#parts;
    try {
      if (node === self) this.respond(request);
      else await call(channel, node, FREEZE, request, FREEZE_REQUEST);
      return FROZEN;
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      env.logger.warn("freeze-refused", { node, code: error.code, reason: error.message });
      if (error.code === "not_empty") this.#rowsFoundUnder = request.version;
      if (!PASSING.has(error.code)) {
        this.#failure = `A cluster without data needs all storage nodes to add one. Check the log, disk and network of ${node}: ${error.message}`;
      }
      if (error.code === "stale_layout" && isBytes(error.detail)) {
        layouts.adoptEncoded(error.detail);
      }
      return error.code;
    }
  }
}
