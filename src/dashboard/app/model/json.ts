/** Formats JSON token by token. Parsing and printing it would round numbers, reorder fields and drop duplicates. */
import { JSON_INDENT_MAX } from "./limits.ts";

export interface JsonToken {
  readonly kind: "field" | "string" | "literal" | "punctuation";
  readonly text: string;
}

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g;

export const isJsonType = (contentType: string): boolean =>
  /^[^;]*[/+]json\s*(?:;|$)/i.test(contentType);

/** Null if the text is valid JSON. */
export function jsonError(text: string): string | null {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}

/** Punctuation includes the white space. REQUIRES: valid JSON, or the start of it. */
export function jsonTokens(json: string): JsonToken[] {
  let depth = 0;
  const newLine = (step: number): string => {
    depth += step;
    return `\n${"  ".repeat(Math.max(0, Math.min(depth, JSON_INDENT_MAX)))}`;
  };
  const punctuation = (text: string): JsonToken => ({ kind: "punctuation", text });
  return (json.match(TOKEN) ?? []).map((text, index, all) => {
    if (text.startsWith('"')) return { kind: all[index + 1] === ":" ? "field" : "string", text };
    if (text === "{" || text === "[") return punctuation(text + newLine(1));
    if (text === "}" || text === "]") return punctuation(newLine(-1) + text);
    if (text === ",") return punctuation(text + newLine(0));
    if (text === ":") return punctuation(": ");
    return /^[{[]/.test(text) ? punctuation(text.replace(/\s+/, "")) : { kind: "literal", text };
  });
}

/** REQUIRES: valid JSON. */
export const formatJson = (json: string): string =>
  jsonTokens(json)
    .map(({ text }) => text)
    .join("");
