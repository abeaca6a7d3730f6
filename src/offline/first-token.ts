/** Seals a short-lived token, such as the one that creates the first permanent one. It takes the cluster secret. */
import { Keyring } from "../cluster/peers/auth/keyring.ts";
import { type SealPurpose, sealedBytes, sealedKeyText } from "../core/access/sealed-key.ts";
import type { Crypto } from "../env/crypto.ts";

/** `secret` is the cluster's first secret, the one that nodes sign with. */
export function sealFirstToken(
  crypto: Crypto,
  secret: Uint8Array,
  wallMs: number,
  purpose: SealPurpose = "client-tokens",
): string {
  const madeAtMs = Math.floor(wallMs);
  const { key } = new Keyring(crypto, [secret]).active("first-token");
  return sealedKeyText(
    { madeAtMs, mac: crypto.hmacSha256(key, sealedBytes(madeAtMs, purpose)) },
    purpose,
  );
}
