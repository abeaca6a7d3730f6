/** As much of the writer as the envelope of peers needs, over @msgpack/msgpack. */
import { Encoder } from "@msgpack/msgpack";
import { bodyBytes } from "../../src/core/base/slab.ts";

const encoder = new Encoder();

export class MsgpackWriter {
  #values: unknown[] = [];
  start = (): void => {
    this.#values = [];
  };
  arrayHead = (): void => undefined;
  value = (value: unknown): void => void this.#values.push(value);
  integer = this.value;
  repeatable = this.value;
  finish = (): Uint8Array => bodyBytes.copy(encoder.encodeSharedRef(this.#values));
}
