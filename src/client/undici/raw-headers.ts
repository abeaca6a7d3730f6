/** The headers of a response, read from the dispatcher's buffers only when they are asked for. */
import type { RawFields, RawText } from "./interface.ts";

/** Serves the client's own lookups at a fraction of the cost of `Headers`. Applications never get one. */
export function rawHeaders(fields: RawFields): Headers {
  // The class has the standard's members. Bun's types add more to `Headers`, and an application may compile with them.
  return new RawHeaders(fields) as unknown as Headers;
}

class RawHeaders {
  readonly #fields: RawFields;

  constructor(fields: RawFields) {
    this.#fields = fields;
  }

  get(name: string): string | null {
    const fields = this.#fields;
    let found: string | null = null;
    for (let i = 0; i < fields.length; i += 2) {
      if (!isName(fields[i] as RawText, name)) continue;
      const value = textOf(fields[i + 1] as RawFields[number]);
      found = found === null ? value : `${found}, ${value}`;
    }
    return found;
  }

  has(name: string): boolean {
    return this.get(name) !== null;
  }

  getSetCookie(): string[] {
    return this.#copy().getSetCookie();
  }

  forEach(...parameters: Parameters<Headers["forEach"]>): void {
    this.#copy().forEach(...parameters);
  }

  entries(): ReturnType<Headers["entries"]> {
    return this.#copy().entries();
  }

  keys(): ReturnType<Headers["keys"]> {
    return this.#copy().keys();
  }

  values(): ReturnType<Headers["values"]> {
    return this.#copy().values();
  }

  [Symbol.iterator](): ReturnType<Headers["entries"]> {
    return this.entries();
  }

  append(): never {
    throw new TypeError("Cannot change the headers of a response");
  }

  set(): never {
    return this.append();
  }

  delete(): never {
    return this.append();
  }

  #copy(): Headers {
    const texts = this.#fields.map(textOf);
    const headers = new Headers();
    for (let i = 0; i < texts.length; i += 2)
      headers.append(texts[i] as string, texts[i + 1] as string);
    return headers;
  }
}

function isName(raw: RawText, name: string): boolean {
  if (raw.length !== name.length) return false;
  for (let i = 0; i < name.length; i++) {
    const code = typeof raw === "string" ? raw.charCodeAt(i) : (raw[i] as number);
    if (lowerCase(code) !== lowerCase(name.charCodeAt(i))) return false;
  }
  return true;
}

function lowerCase(code: number): number {
  return code >= 0x41 && code <= 0x5a ? code + 0x20 : code;
}

function textOf(raw: RawFields[number]): string {
  return Array.isArray(raw) ? raw.map(textOf).join(", ") : (raw as RawText).toString("latin1");
}
