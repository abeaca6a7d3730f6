import {
  MsgpackReader,
  type ReadLimits,
  type StrangeValues,
} from "../../cluster/peers/wire/msgpack-reader.ts";
import { byteString, concatBytes } from "../../core/base/bytes.ts";
import { FormatError } from "../../core/base/errors.ts";
import { badRequest, type HttpProblem } from "../message/problem.ts";
import {
  asItem,
  type BatchCutter,
  Blocks,
  type CutLimits,
  type CutOperation,
  checkFrame,
  LONG_VALUE_BYTES,
  Scratch,
  tooManyOperations,
  tooManyValues,
} from "./batch-cutter.ts";
import { type MsgpackHead, msgpackHeadAt } from "./msgpack-head.ts";

/** Nesting depth of the list, of an operation, and of its fields. */
const LIST_DEPTH = 1;
const OPS_DEPTH = 2;
const FIELD_DEPTH = 3;
const VALUE = "value";
const EMPTY_MAP = Uint8Array.of(0x80);
const EMPTY_BYTES = Uint8Array.of(0xc4, 0);

/** Works like JsonCutter: keeps the frame around the operations, with an empty map in place of each. */
export class MsgpackCutter implements BatchCutter {
  readonly #limits: CutLimits & ReadLimits;
  readonly #strange: StrangeValues;
  readonly #take: (operation: CutOperation) => void;
  readonly #frame = new Scratch("The request, without its operations,");
  readonly #operation = new Scratch("An operation, without its value,");
  #longValue: Blocks | null = null;
  #isInside = false;
  /** An incomplete head at the end of the previous chunk. */
  #rest: Uint8Array = new Uint8Array(0);
  /** Remaining elements of each open container. The first entry stands for the whole input. */
  readonly #open = [1];
  /** Remaining bytes of the current value, and their destination. */
  #left = 0;
  #into: Scratch | Blocks = this.#frame;
  /** Offset of the last field name in `#operation`. */
  #nameAt = 0;
  #elements = 0;
  #taken = 0;

  constructor(
    limits: CutLimits & ReadLimits,
    strange: StrangeValues,
    take: (operation: CutOperation) => void,
  ) {
    this.#limits = limits;
    this.#strange = strange;
    this.#take = take;
  }

  push(chunk: Uint8Array): void {
    const bytes = this.#rest.length === 0 ? chunk : concatBytes(this.#rest, chunk);
    let at = 0;
    while (at < bytes.length) {
      if (this.#left === 0) {
        const head = msgpackHeadAt(bytes, at);
        if (head === null) break;
        this.#begin(head, bytes.subarray(at, at + head.headBytes));
        at += head.headBytes;
      } else {
        const part = bytes.subarray(at, at + this.#left);
        this.#into.add(part);
        this.#left -= part.length;
        at += part.length;
        if (this.#left === 0) this.#complete();
      }
    }
    this.#rest = bytes.slice(at);
  }

  end(): void {
    if (this.#open[0] !== 0) throw notMsgpack("it ends too early");
    if (this.#rest.length > 0) throw notMsgpack("it has trailing bytes");
    checkFrame(this.#decoded(this.#frame), this.#taken);
  }

  #begin(head: MsgpackHead, headBytes: Uint8Array): void {
    const depth = this.#open.length - 1;
    const toCome = this.#open[depth] as number;
    if (toCome === 0) throw notMsgpack("it has trailing bytes");
    if (++this.#elements > this.#limits.elementsMax) throw tooManyValues(this.#limits);
    if (depth > this.#limits.depthMax)
      throw notMsgpack(`nested over ${this.#limits.depthMax} deep`);
    if (
      depth === LIST_DEPTH &&
      head.kind === "array" &&
      head.children > this.#limits.operationsMax
    ) {
      throw tooManyOperations(this.#limits);
    }
    if (depth === OPS_DEPTH && head.kind === "map") this.#isInside = true;
    this.#into = this.#isInside ? this.#operation : this.#frame;
    const isField = this.#isInside && depth === FIELD_DEPTH;
    // Names and values alternate.
    const isName = isField && toCome % 2 === 0;
    const isValue = isField && !isName && head.kind === "binary" && this.#name() === VALUE;
    const isLong = isValue && head.bytes > LONG_VALUE_BYTES;
    // Of duplicate fields, the last one wins.
    if (isValue) this.#longValue = isLong ? new Blocks() : null;
    this.#into.add(isLong ? EMPTY_BYTES : headBytes);
    if (isLong) this.#into = this.#longValue as Blocks;
    if (isName) this.#nameAt = this.#operation.length;
    this.#left = head.bytes;
    if (head.children > 0) this.#open.push(head.children);
    else if (head.bytes === 0) this.#complete();
  }

  #name(): string {
    const name = this.#operation.from(this.#nameAt);
    return name.length === VALUE.length ? byteString(name) : "";
  }

  /** Ends the current value, and every container whose last element it was. */
  #complete(): void {
    for (;;) {
      const depth = this.#open.length - 1;
      if (this.#isInside && depth === OPS_DEPTH) this.#cut();
      const toCome = (this.#open[depth] as number) - 1;
      this.#open[depth] = toCome;
      if (toCome > 0 || depth === 0) return;
      this.#open.pop();
    }
  }

  #cut(): void {
    const fields = asItem(this.#decoded(this.#operation), this.#taken);
    this.#longValue?.end();
    const longValue = this.#longValue?.parts ?? null;
    const bytes = this.#operation.length + (this.#longValue?.length ?? 0);
    this.#operation.length = 0;
    this.#longValue = null;
    this.#isInside = false;
    this.#frame.add(EMPTY_MAP);
    this.#taken++;
    this.#take({ fields, longValue, bytes });
  }

  /** Decodes a copy, because decoded bytes are views of the input. */
  #decoded(scratch: Scratch): unknown {
    try {
      const reader = new MsgpackReader(scratch.from(0).slice(), this.#limits, this.#strange);
      return reader.value(0);
    } catch (cause) {
      if (!(cause instanceof FormatError)) throw cause;
      throw notMsgpack(cause.message.replace("Cannot decode: ", ""));
    }
  }
}

function notMsgpack(reason: string): HttpProblem {
  return badRequest(
    `Cannot read the request: the body is not MessagePack, or beyond a limit: ${reason}`,
  );
}
