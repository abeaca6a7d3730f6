/**
 * Takes a node's keys back from the owners that judged them while it was down. Until each of them knows that it is up,
 * and has ended the writes that it was judging, the node hands its conditional writes to them.
 */
import { hasClusterVersion } from "../../cluster/members/new-features.ts";
import { call, controlMessage, serve } from "../../cluster/peers/wire/control-message.ts";
import { type MessageHandlers, PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import { wireStruct } from "../../cluster/peers/wire/wire-struct.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { REQUEST_TIMEOUT_DEFAULT_MS } from "../../core/base/limits.ts";
import type { Worker } from "../../env/worker.ts";
import type { Needs } from "../replica/context.ts";
import { membersOf } from "../routing/storage-members.ts";
import type { Judge } from "./judge.ts";

/** Since cluster version 9. The response leaves when the writes that the receiver was judging have ended. */
export const JUDGE_RETURNS = controlMessage({
  id: 116,
  name: "judgeReturns",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  isRepeatable: true,
  request: wireStruct({}),
  response: wireStruct({}),
});

const AGAIN_MS = 100;
/** The worker has nothing more to do in this process. */
const DONE_MS = 24 * 3_600_000;

type Deps = Needs<"channel" | "may" | "membership" | "self">;

export class JudgeReturn implements Worker {
  readonly name = "judge-return";
  readonly #r: Deps;
  readonly #judge: Judge;
  readonly #gossipWith: (node: NodeId) => Promise<void>;
  readonly #told = new Set<NodeId>();
  #isDone = false;

  /** @param gossipWith makes this node and that one see each other up. @throws PeerError */
  constructor(r: Deps, judge: Judge, gossipWith: (node: NodeId) => Promise<void>) {
    this.#r = r;
    this.#judge = judge;
    this.#gossipWith = gossipWith;
    judge.stepAside("starting");
  }

  handlers(): MessageHandlers {
    return [
      serve(JUDGE_RETURNS, async () => {
        this.#judge.noteReturn();
        await this.#judge.finished();
        return {};
      }),
    ];
  }

  async step(): Promise<number> {
    if (this.#isDone) return DONE_MS;
    const { membership, self, may } = this.#r;
    const layout = membership.layout();
    const role = layout?.member(self)?.role;
    if (layout?.document.formed !== true || role === undefined) return AGAIN_MS;
    if (!hasClusterVersion(membership, 9)) return AGAIN_MS;
    // The check for an outdated database waits for the members. One that is still missing after it is unreachable.
    const isLastTry = may.coordinate;
    const untold = membersOf(layout, self).filter((node) => !this.#told.has(node));
    await Promise.all(untold.map((node) => this.#tell(node)));
    if (!isLastTry && untold.some((node) => !this.#told.has(node))) return AGAIN_MS;
    this.#isDone = true;
    this.#judge.resume("starting");
    return DONE_MS;
  }

  async #tell(node: NodeId): Promise<void> {
    const options = { timeoutMs: REQUEST_TIMEOUT_DEFAULT_MS, queue: "direct" } as const;
    try {
      await this.#gossipWith(node);
      await call(this.#r.channel, node, JUDGE_RETURNS, {}, options);
      this.#told.add(node);
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
    }
  }
}
