/** Random ids, and hashes of passwords and of text that must not appear in a key. */
import { Buffer } from "node:buffer";
import { createHash, randomBytes, scrypt, timingSafeEqual } from "node:crypto";

/** About 16 MiB for each hash, which a Worker can afford. */
const SCRYPT_COST = { N: 2 ** 14, r: 8, p: 5 };

export function randomId(): string {
  return randomBytes(16).toString("hex");
}

export function sha256(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}

/** The salt and the hash, with a colon between them. */
export async function hashPassword(password: string, salt = randomId()): Promise<string> {
  const hash = await new Promise<Buffer>((resolve, reject) => {
    scrypt(password.normalize(), salt, 32, SCRYPT_COST, (error, key) =>
      error ? reject(error) : resolve(key),
    );
  });
  return `${salt}:${hash.toString("hex")}`;
}

/** Takes as long without a stored hash as with one. */
export async function isPassword(password: string, stored = ""): Promise<boolean> {
  const given = await hashPassword(password, stored.split(":")[0]);
  return given.length === stored.length && timingSafeEqual(Buffer.from(given), Buffer.from(stored));
}
