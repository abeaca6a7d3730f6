/**
 * A layout reaches other nodes a moment after it is decided. But a client that has deleted a namespace may send its
 * next request to another member of the same machine, which must not acknowledge a put to that namespace.
 */
import { CHANNEL_HUNG_MS, type LocalChannel } from "../../env/local-channel.ts";
import { within } from "../../env/worker.ts";
import type { ServiceDeps } from "../deps.ts";
import { CHANNEL_CALL, messageCodec } from "./machine-messages.ts";

type Deps = Pick<ServiceDeps, "env" | "membership" | "refreshLayout">;

const VERSION = messageCodec<number>();
const DONE = new Uint8Array(0);

export class MachineLayout {
  readonly #deps: Deps;
  readonly #localChannel: LocalChannel;

  constructor(deps: Deps, localChannel: LocalChannel) {
    this.#deps = deps;
    this.#localChannel = localChannel;
    localChannel.handle(CHANNEL_CALL.layout, async (bytes, { from }) => {
      const isBehind = this.#version() < VERSION.decode(bytes).head;
      if (isBehind) await deps.refreshLayout(localChannel.nodeIdOf(from));
      return DONE;
    });
  }

  /** Resolves when the other members have this one's layout, or are down or hang. Never rejects. */
  async whenShared(): Promise<void> {
    const channel = this.#localChannel;
    const message = VERSION.encode(this.#version());
    const calls = Array.from({ length: channel.count }, (_, index) => index)
      .filter((index) => index !== channel.index && channel.isReachable(index))
      .map((index) => channel.call(index, CHANNEL_CALL.layout, message, CHANNEL_HUNG_MS));
    await within(this.#deps.env.clock, CHANNEL_HUNG_MS, Promise.allSettled(calls));
  }

  #version(): number {
    return this.#deps.membership.layout()?.version ?? 0;
  }
}
