/** Joins the reads that the writes of a batch make in one turn into one message for each owner. */
import type { NodeId } from "../../core/base/ids.ts";
import type { ReadResponse } from "../messages/data-messages.ts";
import type { Needs } from "../replica/context.ts";
import { type RemoteRead, remoteRead } from "./read-round.ts";
import {
  decodeReadSliceResponse,
  encodeReadSlice,
  READ_SLICE,
  READ_SLICE_KEYS_MAX,
  type SliceResponses,
} from "./read-slice-message.ts";

type Deps = Needs<"channel" | "env">;

interface Slice {
  readonly node: NodeId;
  /** All have the layout version, the namespace and the `bodyBytesMax` of the first. */
  readonly reads: [RemoteRead, ...RemoteRead[]];
  readonly responses: PromiseWithResolvers<SliceResponses>;
}

export class PollSlices {
  readonly #r: Deps;
  /** Of this turn. */
  #slices: Slice[] = [];

  constructor(r: Deps) {
    this.#r = r;
  }

  /** As `remoteRead`. REQUIRES: the node owns the key. @throws PeerError */
  read(node: NodeId, read: RemoteRead): Promise<ReadResponse> {
    let slice = this.#slices.find((one) => one.node === node && fits(one, read));
    if (slice === undefined) {
      if (this.#slices.length === 0) this.#r.env.clock.endOfTurn(() => this.#flush());
      slice = { node, reads: [read], responses: Promise.withResolvers() };
      this.#slices.push(slice);
    } else slice.reads.push(read);
    const at = slice.reads.length - 1;
    return slice.responses.promise.then((all) => all[at] ?? remoteRead(this.#r, node, read));
  }

  #flush(): void {
    const slices = this.#slices;
    this.#slices = [];
    for (const slice of slices) slice.responses.resolve(this.#send(slice));
  }

  async #send({ node, reads }: Slice): Promise<SliceResponses> {
    const { channel, env } = this.#r;
    const [{ version, key, bodyBytesMax }] = reads;
    const fields = encodeReadSlice(version, key.namespace, bodyBytesMax, reads);
    const deadlineMs = Math.max(...reads.map((read) => read.deadlineMs));
    const options = { timeoutMs: deadlineMs - env.clock.monotonicMs(), queue: "batch" } as const;
    const response = await channel.send(node, READ_SLICE, fields, options);
    return decodeReadSliceResponse(env.hasher, response, node, reads);
  }
}

function fits({ reads }: Slice, { version, key, bodyBytesMax }: RemoteRead): boolean {
  const [first] = reads;
  if (reads.length === READ_SLICE_KEYS_MAX || first.version !== version) return false;
  return first.key.namespace === key.namespace && first.bodyBytesMax === bodyBytesMax;
}
