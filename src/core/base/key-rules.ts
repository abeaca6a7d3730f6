/**
 * Validation of keys, namespace names and metadata. Error reasons are written for the client. They never echo the
 * input, which may be hostile or secret.
 */
import { isWellFormed, utf8Length } from "./bytes.ts";
import { CONTENT_TYPE_BYTES_MAX, KEY_BYTES_MAX, METADATA_BYTES_MAX } from "./limits.ts";

export type Parsed =
  { readonly ok: true; readonly text: string } | { readonly ok: false; readonly reason: string };

const NAMESPACE = /^[a-z0-9][a-z0-9_-]{0,62}$/;
/** Fast path for most keys: characters that no URL parser treats specially in a path. No dot, no backslash. */
const PLAIN = /^[\w~!$&'()*+,;=:@/-]{1,512}$/;
const VISIBLE_ASCII = /^[\x21-\x7e]*$/;
// The characters that a header field may contain: tab and all non-controls (RFC 9110 section 5.5).
const FIELD_VALUE = /^[\t\x20-\x7e\x80-\xff]*$/;

/**
 * Decodes the key in a raw request path: everything after `{ns}/`, up to the query. Percent-decodes strictly and
 * exactly once. Plus signs and slashes are literal. Rejects dot segments and backslashes, because some URL parsers
 * rewrite them.
 */
export function decodeKeyPath(rawPath: string): Parsed {
  if (PLAIN.test(rawPath)) return { ok: true, text: rawPath };
  if (!VISIBLE_ASCII.test(rawPath)) {
    return refused("The key in the path has characters that must be percent-encoded");
  }
  if (rawPath.includes("?") || rawPath.includes("#")) {
    return refused("The key in the path has ? or #, which must be percent-encoded");
  }
  const decoded = percentDecode(rawPath);
  if (decoded === null) {
    return refused("The key in the path is not valid percent-encoded UTF-8");
  }
  const fault = checkKeyText(decoded);
  if (fault !== null) return refused(fault);
  if (decoded.includes("\\") || hasDotSegment(decoded)) {
    return refused(
      "A key with a backslash or a segment . or .. cannot be in the path, which URL parsers rewrite: use ?key=",
    );
  }
  return { ok: true, text: decoded };
}

/** Returns an error message, or null for a valid key: any well-formed Unicode of 1 to 512 UTF-8 bytes. */
export function checkKeyText(text: string): string | null {
  if (text.length === 0) return "The key is empty: want 1 to 512 bytes";
  // Every character takes at least one byte, so huge input is rejected without measuring it.
  if (text.length > KEY_BYTES_MAX || utf8Length(text) > KEY_BYTES_MAX) {
    return `The key is longer than ${KEY_BYTES_MAX} bytes of UTF-8`;
  }
  if (!isWellFormed(text)) return "The key is not well-formed Unicode: it has a lone surrogate";
  return null;
}

/** True when the key is too long rather than malformed: the response is then 414. */
export function isKeyTooLong(text: string): boolean {
  return text.length > KEY_BYTES_MAX || utf8Length(text) > KEY_BYTES_MAX;
}

export function parseNamespaceName(text: string): Parsed {
  if (NAMESPACE.test(text)) return { ok: true, text };
  return refused(
    "A namespace is 1 to 63 characters of a-z, 0-9, _ and -, not beginning with _ or -",
  );
}

/** Returns an error message, or null if the content type is a valid header value on every runtime. */
export function checkContentType(text: string): string | null {
  if (text.length > CONTENT_TYPE_BYTES_MAX || utf8Length(text) > CONTENT_TYPE_BYTES_MAX) {
    return `The content type is longer than ${CONTENT_TYPE_BYTES_MAX} bytes`;
  }
  return FIELD_VALUE.test(text) ? null : "The content type has characters not allowed in a header";
}

/** Decodes the `Gyre-Metadata` header (percent-encoded JSON) once. Returns the JSON text without reformatting it. */
export function decodeMetadata(header: string): Parsed {
  // Each byte takes at most three characters, so huge input is rejected without decoding it.
  if (header.length > METADATA_BYTES_MAX * 3) return refused(METADATA_TOO_LONG);
  if (!VISIBLE_ASCII.test(header)) {
    return refused("The metadata has characters that must be percent-encoded");
  }
  const text = percentDecode(header);
  if (text === null) return refused("The metadata is not valid percent-encoded UTF-8");
  const fault = checkMetadataText(text);
  return fault === null ? { ok: true, text } : refused(fault);
}

const METADATA_TOO_LONG = `The metadata is longer than ${METADATA_BYTES_MAX} bytes of JSON`;

/** Returns an error message, or null for valid metadata: JSON of at most 1024 bytes. */
export function checkMetadataText(text: string): string | null {
  if (text.length > METADATA_BYTES_MAX || utf8Length(text) > METADATA_BYTES_MAX)
    return METADATA_TOO_LONG;
  if (!isWellFormed(text))
    return "The metadata is not well-formed Unicode: it has a lone surrogate";
  try {
    JSON.parse(text);
    return null;
  } catch {
    return "The metadata is not JSON";
  }
}

/** Encodes metadata for the header. REQUIRES: well-formed text. */
export function encodeMetadata(text: string): string {
  return encodeURIComponent(text);
}

function refused(reason: string): Parsed {
  return { ok: false, reason };
}

/** Strict: null for a malformed escape, invalid or over-long UTF-8. Decodes once, so `%2541` gives `%41`. */
function percentDecode(text: string): string | null {
  if (!text.includes("%")) return text;
  try {
    return decodeURIComponent(text);
  } catch {
    return null;
  }
}

function hasDotSegment(text: string): boolean {
  if (!text.includes(".")) return false;
  return text.split("/").some((segment) => segment === "." || segment === "..");
}
