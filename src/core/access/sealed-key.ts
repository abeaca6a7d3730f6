/**
 * Anyone who can read the cluster secret can seal a token that is valid for a few minutes. One kind manages access
 * tokens, and so creates the first. The other has only the right `metrics`.
 *
 *     gyre_seal_<creation time in ms since 1970>_<HMAC-SHA-256 of sealedBytes in hex>
 *     gyre_view_<the same>
 */
import { bytesToHex, hexToBytes, utf8Encode } from "../base/bytes.ts";

export type SealPurpose = "client-tokens" | "metrics";

export interface SealedKey {
  readonly madeAtMs: number;
  readonly mac: Uint8Array;
}

/** Maximum difference, in either direction, between the creation time and the clock of the verifying node. */
export const SEAL_LIFE_MS = 300_000;

const NAMES = { "client-tokens": "seal", metrics: "view" } as const;
const SEALED = /^gyre_([a-z]+)_(\d{1,15})_([0-9a-f]{64})$/;

export function sealedBytes(madeAtMs: number, purpose: SealPurpose = "client-tokens"): Uint8Array {
  return utf8Encode(`${purpose} ${madeAtMs}`);
}

export function sealedKeyText(
  { madeAtMs, mac }: SealedKey,
  purpose: SealPurpose = "client-tokens",
): string {
  return `gyre_${NAMES[purpose]}_${madeAtMs}_${bytesToHex(mac)}`;
}

/** Returns undefined unless the text is a key that was sealed for this purpose. */
export function parseSealedKey(
  text: string,
  purpose: SealPurpose = "client-tokens",
): SealedKey | undefined {
  const [, name, madeAtMs, mac = ""] = SEALED.exec(text) ?? [];
  return name === NAMES[purpose] ? { madeAtMs: Number(madeAtMs), mac: hexToBytes(mac) } : undefined;
}
