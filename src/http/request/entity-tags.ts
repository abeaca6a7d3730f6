import { counted } from "../../core/base/counted.ts";
import { ENTITY_TAG_CHARS_MAX, ENTITY_TAGS_MAX } from "../../core/base/limits.ts";
import type { EntityTags } from "../../replication/replica/requests.ts";
import { invalid } from "../../service/refusal.ts";

/** One tag: an optional W/, then quoted text without quotes or control characters (RFC 9110, section 8.8.3). */
const TAG = /^(W\/)?("[\x21\x23-\x7e\x80-\xff]*")$/;

/** Weak tags are kept apart, since the comparison is strong (RFC 9110, section 13.1.1). @throws Refusal */
export function parseIfMatch(name: string, header: string | null): EntityTags | null {
  return parseTags(name, header, false);
}

/** If-None-Match of a write, where W/ makes no difference (section 13.1.2). @throws Refusal */
export function parseIfNoneMatch(name: string, header: string | null): EntityTags | null {
  return parseTags(name, header, true);
}

/** Drops tags that are longer than ours: they cannot match. */
function parseTags(name: string, header: string | null, takesWeak: boolean): EntityTags | null {
  if (header === null) return null;
  if (header.trim() === "*") return { any: true };
  const given = parseList(name, header).filter(({ tag }) => tag.length <= ENTITY_TAG_CHARS_MAX);
  const tags = given.filter(({ weak }) => takesWeak || !weak).map(({ tag }) => tag);
  if (tags.length > ENTITY_TAGS_MAX) {
    throw invalid(
      `Cannot take ${counted(tags.length, "tag")} in ${name}: want at most ${ENTITY_TAGS_MAX}`,
    );
  }
  if (tags.length === given.length) return { tags };
  return { tags, weak: given.filter(({ weak }) => weak).map(({ tag }) => tag) };
}

/** If-None-Match of a read, where W/ makes no difference. @throws Refusal */
export function matchesWeakly(header: string, etag: string): boolean {
  if (header === etag || header.trim() === "*") return true;
  return parseList("If-None-Match", header).some(({ tag }) => tag === etag);
}

function parseList(name: string, header: string): { weak: boolean; tag: string }[] {
  // Split at commas outside quotes. A tag cannot contain a quote.
  const parts = header.match(/(?:[^,"]|"[^"]*"?)+/g) ?? [];
  const tags: { weak: boolean; tag: string }[] = [];
  for (const part of parts) {
    const text = part.trim();
    if (text === "") continue;
    const match = TAG.exec(text);
    if (match?.[2] === undefined) {
      throw invalid(`Cannot read ${name}: want * or a list of quoted tags, such as "abc"`);
    }
    tags.push({ weak: match[1] !== undefined, tag: match[2] });
  }
  if (tags.length === 0) throw invalid(`Cannot read ${name}: it is empty`);
  return tags;
}
