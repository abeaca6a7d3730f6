/** `POST /v1/kv/{ns}/{key}` as an input of the service: an add, a touch or a take. */
import type { ChangeInput } from "../../service/inputs.ts";
import { invalid, type Refusal } from "../../service/refusal.ts";
import { announcedBytes, BodyStream } from "../body/body-stream.ts";
import { HttpWriteInput } from "./key-input.ts";
import { parseInteger } from "./options.ts";

const KINDS = ["add", "touch", "take"] as const;

export class HttpChangeInput extends HttpWriteInput implements ChangeInput {
  /** Null unless the query names exactly one operation. */
  get named(): ChangeInput["kind"] | null {
    const [first = null, second] = KINDS.filter((name) => this.query.has(name));
    return second === undefined ? first : null;
  }

  get kind(): ChangeInput["kind"] {
    const { named } = this;
    if (named === null)
      throw invalid("A POST needs exactly one of add=N, touch=true and take=true");
    const text = this.query.get(named);
    if (named !== "add" && text !== "true")
      throw invalid(`Cannot read ${named}=${text}: want true`);
    if (this.req.headers.get("gyre-metadata") === null) return named;
    throw invalid("Cannot take Gyre-Metadata with a POST: only a put sets metadata");
  }

  get by(): number | null {
    return parseInteger("add", this.query.get("add"));
  }

  get min(): number | null {
    return parseInteger("min", this.query.get("min"));
  }

  get max(): number | null {
    return parseInteger("max", this.query.get("max"));
  }

  /** A client that sends a body expects it to matter, so it is refused. */
  finish(): void | Promise<void> {
    const { req } = this;
    const bytes = announcedBytes(req, Number.POSITIVE_INFINITY) ?? req.wireBody?.length ?? null;
    if (bytes === null) return this.#expectEmptyStream();
    if (bytes > 0) throw hasBody();
  }

  async #expectEmptyStream(): Promise<void> {
    const stream = new BodyStream(this.req, null, Number.POSITIVE_INFINITY);
    try {
      for (let piece = await stream.next(); piece !== null; piece = await stream.next()) {
        if (piece.length > 0) throw hasBody();
      }
    } finally {
      stream.end();
    }
  }
}

function hasBody(): Refusal {
  return invalid("Cannot take a body with a POST: its arguments go in the query, as in ?add=1");
}
