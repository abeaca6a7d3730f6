/** Dashboard script: shows one value and its attributes. */
export const VALUE_SCRIPT = `
const PREVIEW_BYTES = 65536;
const when = (unixSeconds) => new Date(unixSeconds * 1000).toLocaleString();

// Null if the value is not text. The preview then shows hex.
const asText = (value) => {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(value);
    return text.includes(String.fromCharCode(0)) ? null : text;
  } catch {
    return null;
  }
};
const preview = ({ value, size }) => {
  const head = value.subarray(0, PREVIEW_BYTES);
  const text = asText(size <= PREVIEW_BYTES ? value : trimmed(head));
  const body = text ?? [...head.subarray(0, 4096)].map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
  const box = el("pre", "", body);
  box.tabIndex = 0;
  const seen = text === null ? Math.min(size, 4096) : head.length;
  return seen < size ? [box, el("p", "soft", "The first " + bytes(seen) + " of " + bytes(size) + ".")] : [box];
};
// Drops the last character, because a truncated UTF-8 sequence would make text look binary.
const trimmed = (value) => {
  let end = value.length;
  while (end > 0 && (value[end - 1] & 0xc0) === 0x80) end--;
  return value.subarray(0, Math.max(0, end - 1));
};

// The header looks like "primary=2 fallback=1 of=3".
const acksText = (acks) => {
  const [, primary, fallback, of] = /^primary=(\\d+) fallback=(\\d+) of=(\\d+)$/.exec(acks) ?? [];
  if (of === undefined) return acks;
  return primary + " of " + of + " owners" + (fallback === "0" ? "" : " and " + fallback + (fallback === "1" ? " fallback" : " fallbacks"));
};
const siblingView = (sibling) => {
  const rows = [["content type", sibling.contentType], ["size", bytes(sibling.size)]];
  if (sibling.modified) rows.push(["modified", when(Date.parse(sibling.modified) / 1000)]);
  if (sibling.expires !== null) rows.push(["expires", when(sibling.expires)]);
  if (sibling.metadata !== null) rows.push(["metadata", sibling.metadata]);
  if (sibling.revision) rows.push(["revision", sibling.revision]);
  if (sibling.etag) rows.push(["etag", sibling.etag]);
  if (sibling.dot) rows.push(["dot", sibling.dot]);
  if (sibling.acks) rows.push(["answered by", acksText(sibling.acks)]);
  return [facts("facts", rows), ...preview(sibling)];
};
const counterView = ({ value, expires, acks }) => {
  const rows = [["total", number(Number(asText(value)))], ["window ends", when(expires)], ["answered by", acksText(acks)]];
  return [facts("facts", rows)];
};
`;
