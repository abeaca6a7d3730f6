/** Checks JSON syntax (RFC 8259) piece by piece. JSON.parse would block the event loop on a value of 25 MiB. */

type NumberState = "minus" | "zero" | "whole" | "point" | "fraction" | "e" | "sign" | "exponent";
type State =
  | NumberState
  | "value"
  | "first-value"
  | "name"
  | "first-name"
  | "colon"
  | "after"
  | "string"
  | "escape"
  | "hex"
  | "word"
  | "invalid";

const DIGITS = "0123456789";
/** For each state inside a number: the characters that continue it, and the state that they lead to. */
const NUMBER: Readonly<Record<NumberState, readonly (readonly [string, NumberState])[]>> = {
  minus: [
    ["0", "zero"],
    [DIGITS, "whole"],
  ],
  zero: [
    [".", "point"],
    ["eE", "e"],
  ],
  whole: [
    [DIGITS, "whole"],
    [".", "point"],
    ["eE", "e"],
  ],
  point: [[DIGITS, "fraction"]],
  fraction: [
    [DIGITS, "fraction"],
    ["eE", "e"],
  ],
  e: [
    [DIGITS, "exponent"],
    ["+-", "sign"],
  ],
  sign: [[DIGITS, "exponent"]],
  exponent: [[DIGITS, "exponent"]],
};
const NUMBER_ENDS: readonly State[] = ["zero", "whole", "fraction", "exponent"];
const WORDS = ["true", "false", "null"];
/** Bounds the memory of a check. Deeper nesting counts as invalid. */
const DEPTH_MAX = 100_000;

export class JsonCheck {
  #state: State = "value";
  /** The closing bracket of each open container. */
  readonly #closers: string[] = [];
  #isName = false;
  #restOfWord = "";
  #hexDigitsLeft = 0;

  push(text: string): void {
    for (let at = 0; at < text.length && this.#state !== "invalid"; at++) {
      this.#state = this.#next(this.#state, text[at] as string);
    }
  }

  /** Whether all that was pushed is exactly one JSON value. */
  get isValid(): boolean {
    const isComplete = this.#state === "after" || NUMBER_ENDS.includes(this.#state);
    return isComplete && this.#closers.length === 0;
  }

  #next(state: Exclude<State, "invalid">, character: string): State {
    switch (state) {
      case "string":
        return this.#inString(character);
      case "escape":
      case "hex":
        return this.#inEscape(state, character);
      case "word":
        if (character !== this.#restOfWord[0]) return "invalid";
        this.#restOfWord = this.#restOfWord.slice(1);
        return this.#restOfWord === "" ? "after" : "word";
      case "value":
      case "first-value":
      case "name":
      case "first-name":
      case "colon":
      case "after":
        return " \t\r\n".includes(character) ? state : this.#betweenTokens(state, character);
      default:
        return this.#inNumber(state, character);
    }
  }

  #inString(character: string): State {
    if (character === '"') return this.#isName ? "colon" : "after";
    if (character === "\\") return "escape";
    return character.charCodeAt(0) < 0x20 ? "invalid" : "string";
  }

  #inEscape(state: "escape" | "hex", character: string): State {
    if (state === "hex") {
      if (!"0123456789abcdefABCDEF".includes(character)) return "invalid";
      return --this.#hexDigitsLeft === 0 ? "string" : "hex";
    }
    if (character !== "u") return '"\\/bfnrt'.includes(character) ? "string" : "invalid";
    this.#hexDigitsLeft = 4;
    return "hex";
  }

  #inNumber(state: NumberState, character: string): State {
    for (const [characters, next] of NUMBER[state]) if (characters.includes(character)) return next;
    return NUMBER_ENDS.includes(state) ? this.#next("after", character) : "invalid";
  }

  #betweenTokens(state: State, character: string): State {
    if (state === "colon") return character === ":" ? "value" : "invalid";
    const closer = this.#closers.at(-1);
    if (character === closer && state !== "value" && state !== "name") {
      this.#closers.pop();
      return "after";
    }
    if (state === "after") {
      if (character !== "," || closer === undefined) return "invalid";
      return closer === "}" ? "name" : "value";
    }
    this.#isName = state === "name" || state === "first-name";
    return this.#beginToken(character);
  }

  #beginToken(character: string): State {
    if (character === '"') return "string";
    if (this.#isName) return "invalid";
    if (character === "{" || character === "[") {
      if (this.#closers.push(character === "{" ? "}" : "]") > DEPTH_MAX) return "invalid";
      return character === "{" ? "first-name" : "first-value";
    }
    if (character === "-") return "minus";
    this.#restOfWord = WORDS.find((word) => word[0] === character)?.slice(1) ?? "";
    return this.#restOfWord === "" ? this.#inNumber("minus", character) : "word";
  }
}
