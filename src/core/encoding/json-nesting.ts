const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_BRACKET = 0x5b;
const CLOSE_BRACKET = 0x5d;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

/** Follows the strings and brackets of JSON, byte by byte. It validates nothing: `]` also closes a `{`. */
export class JsonNesting {
  depth = 0;
  /** True from an opening quote until before the closing one. */
  isString = false;
  #isEscaped = false;

  take(byte: number): void {
    if (this.isString) {
      if (this.#isEscaped) this.#isEscaped = false;
      else if (byte === BACKSLASH) this.#isEscaped = true;
      else if (byte === QUOTE) this.isString = false;
    } else if (byte === QUOTE) this.isString = true;
    else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) this.depth += 1;
    else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) this.depth -= 1;
  }
}
