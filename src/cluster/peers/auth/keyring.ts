import { byteString, bytesToHex, utf8Encode } from "../../../core/base/bytes.ts";
import { counted } from "../../../core/base/counted.ts";
import type { Crypto } from "../../../env/crypto.ts";

/** Each purpose has its own key, so that data sealed for one is never valid for another. */
const PURPOSES = [
  "peer-request",
  "peer-response",
  "context",
  "cursor",
  "session",
  "row-digest",
  "etag",
  // Seals the admin token that creates the first access token (core/access/sealed-key.ts).
  "first-token",
  // The private key of the certificate authority for `--peer-tls auto`.
  "peer-ca",
] as const;
export type KeyPurpose = (typeof PURPOSES)[number];

export interface NamedKey {
  /** 12 lower-case hex digits. Identifies the secret without revealing anything about it. */
  readonly keyId: string;
  /** 32 bytes. */
  readonly key: Uint8Array;
}

/** A secret below 256 bits could be brute-forced. */
const SECRET_BYTES_MIN = 32;
const KEY_BYTES = 32;
const KEY_ID_BYTES = 6;
/** Also the protocol's name. Changing it changes all keys. */
const SALT = "gyre/1";

/**
 * Keys derived from the cluster's secrets with HKDF-SHA-256 (RFC 5869), one per purpose. The first secret signs and all
 * verify. To rotate a secret, append the new one everywhere, move it to the front everywhere, and drop the old one once
 * nothing that it signed is in use.
 */
export class Keyring {
  readonly #rings = new Map<KeyPurpose, readonly NamedKey[]>();

  /** @throws Error when there is no secret, or one is too short or given twice. */
  constructor(crypto: Crypto, secrets: readonly Uint8Array[]) {
    if (secrets.length === 0) {
      throw new Error("Cannot make a keyring without a cluster secret; give a file of one or more");
    }
    const seen = new Set<string>();
    secrets.forEach((secret, index) => {
      if (secret.length < SECRET_BYTES_MIN) {
        throw new Error(
          `Cannot use cluster secret ${index + 1}, want ${SECRET_BYTES_MIN} random bytes or more: ${counted(secret.length, "byte")}`,
        );
      }
      const text = byteString(secret);
      if (seen.has(text)) {
        throw new Error(`Cannot use cluster secret ${index + 1}: it is in the list twice`);
      }
      seen.add(text);
    });
    const salt = utf8Encode(SALT);
    const keyIds = secrets.map((secret) =>
      bytesToHex(crypto.hkdfSha256(secret, salt, `${SALT}/key-id`, KEY_ID_BYTES)),
    );
    for (const purpose of PURPOSES) {
      const info = `${SALT}/${purpose}`;
      this.#rings.set(
        purpose,
        secrets.map((secret, index) => ({
          keyId: keyIds[index] ?? "",
          key: crypto.hkdfSha256(secret, salt, info, KEY_BYTES),
        })),
      );
    }
  }

  /** The key that signs. */
  active(purpose: KeyPurpose): NamedKey {
    const key = this.all(purpose)[0];
    // The constructor refuses an empty list and derives every purpose.
    if (key === undefined) throw new Error(`Cannot find a key for ${purpose}`);
    return key;
  }

  /** One key for each secret, in their order. */
  all(purpose: KeyPurpose): readonly NamedKey[] {
    return this.#rings.get(purpose) ?? [];
  }

  /** The key of that id, for verifying; undefined when no secret has it. */
  find(purpose: KeyPurpose, keyId: string): NamedKey | undefined {
    return this.all(purpose).find((entry) => entry.keyId === keyId);
  }
}
