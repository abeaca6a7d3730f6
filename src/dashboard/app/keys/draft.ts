/** What the editor's fields hold, and the put that they amount to. */
import { checkMetadataText } from "../../../core/base/key-rules.ts";
import { request, transferTimeout } from "../kit/api.ts";
import { isJsonType, jsonError } from "../model/json.ts";
import { restoreLineEnds, withLineFeeds } from "../model/line-ends.ts";
import { type Sibling, type StoredKey, textOf, wholeValue, writeTarget } from "./values.ts";

export type TextField = "type" | "value" | "ttl" | "metadata";
export type Draft = Readonly<Record<TextField, string>> & { readonly file?: File | undefined };

/** What the fields that the user leaves alone are taken from. */
export interface Base {
  readonly stored: StoredKey;
  /** Undefined for a new value. */
  readonly sibling: Sibling | undefined;
  /** Whether the sibling has been deleted or has expired, so that saving creates it again. */
  readonly isGone: boolean;
  readonly fields: Draft;
}

export const editableText = (sibling: Sibling): string | null =>
  sibling.value.length === sibling.size ? textOf(sibling) : null;

/** `first` is the value that the editor was opened with. If it has been replaced, its successor is the base. */
export function baseOf(stored: StoredKey, first: Sibling | undefined, defaultTtl: number): Base {
  if (first === undefined) {
    const fields = { type: "text/plain", value: "", ttl: String(defaultTtl), metadata: "" };
    return { stored, sibling: undefined, isGone: false, fields };
  }
  const { siblings } = stored;
  const sibling = siblings.find(({ dot }) => dot === first.dot) ?? siblings[0] ?? first;
  const isGone = siblings.length === 0;
  const { expires, contentType, metadata, modified } = sibling;
  // A key that is created again gets its whole lifetime, because its expiry may have passed.
  const startMs = isGone && modified !== null ? Date.parse(modified) : Date.now();
  // At least 1, because 0 means never and this clock may be ahead of the node's.
  const ttl = expires === null ? 0 : Math.max(1, Math.floor(expires - startMs / 1000));
  const value = withLineFeeds(editableText(sibling) ?? "");
  const fields = { type: contentType, value, ttl: String(ttl), metadata };
  return { stored, sibling, isGone, fields };
}

export const keepsValue = ({ sibling, fields }: Base, { file, value }: Draft): boolean =>
  sibling !== undefined && file === undefined && value === fields.value;

/** Why the draft cannot be saved, or null. */
export function faultOf(base: Base, draft: Draft): string | null {
  const { sibling, isGone, fields } = base;
  const { file, type, value, metadata } = draft;
  const isKept = keepsValue(base, draft);
  if (isKept && isGone && sibling !== undefined && sibling.value.length < sibling.size)
    return "The old value was too long to be held here: type or upload one";
  const isChecked =
    !file && isJsonType(type) && !(isKept && (type === fields.type || value === ""));
  if (isChecked && jsonError(value)) return "Correct the JSON, or change the content type";
  return metadata === "" ? null : checkMetadataText(metadata);
}

async function bodyOf(base: Base, draft: Draft): Promise<Blob> {
  const { stored, sibling } = base;
  if (draft.file !== undefined) return draft.file;
  if (sibling && keepsValue(base, draft)) return new Blob([await wholeValue(stored, sibling)]);
  return new Blob([restoreLineEnds((sibling && editableText(sibling)) ?? "", draft.value)]);
}

export async function putDraft(
  base: Base,
  draft: Draft,
  conditions: Readonly<Record<string, string>>,
): Promise<void> {
  const { stored, sibling, isGone, fields } = base;
  const headers = {
    "content-type": draft.type || "application/octet-stream",
    ...conditions,
    ...(draft.metadata && { "gyre-metadata": encodeURIComponent(draft.metadata) }),
  };
  const lifetime =
    sibling?.expires && !isGone && draft.ttl === fields.ttl
      ? `expires=${sibling.expires}`
      : new URLSearchParams({ ttl: draft.ttl.trim() || "0" });
  const body = await bodyOf(base, draft);
  const signal = transferTimeout(body.size);
  await request(`${writeTarget(stored)}&${lifetime}`, { method: "PUT", headers, body, signal });
}
