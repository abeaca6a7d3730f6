/** Reports on stderr whether a watch is connected, because a quiet stream and a broken one look alike. */
import type { WatchEvent } from "../../client/client.ts";
import { type GyreConnectionError, GyreError } from "../../client/contract/errors.ts";
import { hideTokens } from "../../core/access/access-token.ts";
import type { Output } from "../../program/platform/platform.ts";
import { terminalName } from "../../program/text/output.ts";

export class WatchNotes {
  readonly #stderr: Output;
  readonly #subject: string;
  /** Each server is reported once in an outage. */
  readonly #reported = new Set<string>();
  #hasSynced = false;

  constructor(stderr: Output, subject: string) {
    this.#stderr = stderr;
    this.#subject = subject;
  }

  onEvent({ type }: WatchEvent, withState: boolean): void {
    if (type === "reset" && !withState)
      this.#say(
        "warning: changes may have been missed: the position is too old, or belongs to other keys or another cluster",
      );
    if (type !== "sync") return;
    if (!this.#hasSynced) this.#say(`watching ${this.#subject}`);
    else if (this.#reported.size > 0) this.#say("reconnected");
    this.#hasSynced = true;
    this.#reported.clear();
  }

  onRetry(error: GyreError | GyreConnectionError): void {
    const isResponse = error instanceof GyreError;
    // At the start, the final error reports a wrong address.
    if (!(this.#hasSynced || (isResponse && !error.wrongAddress))) return;
    if (this.#reported.has(error.endpoint)) return;
    this.#reported.add(error.endpoint);
    // The rest of a node's message tells HTTP clients how to resume.
    const [reason] = error.message.split(". ");
    this.#say(`reconnecting: ${isResponse ? `${error.endpoint}: ` : ""}${reason}`);
  }

  #say(text: string): void {
    // A closed stderr is no reason to stop the events.
    this.#stderr.write(`${terminalName(hideTokens(text))}\n`).catch(() => undefined);
  }
}
